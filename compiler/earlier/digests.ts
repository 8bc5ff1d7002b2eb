// Recomputes the digests that earlier releases have printed for `plan review --known`.

import { sha256 } from '../io/sha256.ts';
import { isPlan3Script, splitPlan3Script } from './plan3.ts';

/** The inventory's digests in the text of a plan. */
export function readInventoryDigests(plan: string): readonly string[] {
  return plan.match(/(?<=^ {2}"(?:inventory|runDigest)": ")[0-9a-f]{64}(?=",$)/gmu) ?? [];
}

/** The digest of a script's own code, without the inventory's digests and the line numbers in its list of changes. */
export function digestEarlierCode(code: string, inventory: readonly string[]): string {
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
 * Releases with format plan/3 recorded digests of smaller pieces of a script than this release does. Returns the
 * current digests of a script's own code and of its shared runtime, if all of their pieces have been reviewed.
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
 * Replaces the inventory's digests with zeros. A text that already contains such zeros is returned unchanged, because
 * somebody could otherwise edit a digest to zeros without changing the result.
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
