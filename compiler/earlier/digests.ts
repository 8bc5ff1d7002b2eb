// Computes digests of scripts as earlier releases did, so that `plan review --known` still accepts reviews saved with
// those releases.

import { sha256 } from '../io/sha256.ts';
import { isPlan3Script, splitPlan3Script } from './plan3.ts';

/** Extracts the two digests of the inventory, `inventory` and `runDigest`, from the text of a plan.json. */
export function readInventoryDigests(plan: string): readonly string[] {
  return plan.match(/(?<=^ {2}"(?:inventory|runDigest)": ")[0-9a-f]{64}(?=",$)/gmu) ?? [];
}

/**
 * Hashes a script's own code as earlier releases did. The hash ignores the inventory's digests, and the line numbers in
 * the script's list of changes.
 */
export function digestCodeAsOldReleases(code: string, inventory: readonly string[]): string {
  const masked = maskDigests(
    code.replace(/(?<=^readonly PLAN_FAMILY=')[0-9a-f]{8}(?='$)/mu, '00000000'),
    inventory,
  );
  return sha256(
    masked
      .replace(/^# {3,}\d+ (?=[! ] )/gmu, '# ')
      .replace(/^(# {5}[! ] .*) {2}@\w+:\d+$/gmu, '$1'),
  );
}

interface Parts {
  readonly main: string;
  readonly functions: readonly { readonly text: string }[];
  readonly runtime: string;
}

/**
 * Lets a code review that was saved with an earlier release (format plan/3) count for a script. That release hashed a
 * script in small pieces. Today there is one digest for the script's own code, and one for the shared runtime. Returns
 * each of these two digests if all of its old pieces are in `reviewed`.
 */
export function translatePlan3Digests(
  script: string,
  { main, functions, runtime }: Parts,
  reviewed: ReadonlySet<string>,
  inventory: readonly string[],
): readonly string[] {
  if (!isPlan3Script(script)) return [];
  const isReviewed = (code: string) =>
    reviewed.has(sha256(code)) || reviewed.has(sha256(maskDigests(code, inventory)));
  const pieces = splitPlan3Script(script);
  const settings = pieces.functions.filter((code) => !functions.some(({ text }) => text === code));
  return [
    ...([...pieces.main, ...settings].every(isReviewed) ? [sha256(main)] : []),
    ...(pieces.runtime.every(isReviewed) ? [sha256(runtime)] : []),
  ];
}

/**
 * Replaces the inventory's digests in a script with zeros, so that the script's hash does not depend on them.
 * A script that already contains 12 zeros in a row is returned unchanged. This guards against tampering: a script whose
 * digest somebody has overwritten with zeros must not count as reviewed.
 */
function maskDigests(text: string, digests: readonly string[]): string {
  const zeros = '0'.repeat(12);
  if (text.includes(zeros)) return text;
  return digests.reduce(
    (masked, digest) =>
      masked.replaceAll(digest, '0'.repeat(64)).replaceAll(digest.slice(0, 12), zeros),
    text,
  );
}
