// Decides which files of a bundle go into the archive of which host. bundle.sh applies the same rule.

import type { ScriptHosts } from './detect.ts';

const reviewPage = /(?:^|\/)REVIEW\.html$/u;

/**
 * Matches the documents and utilities in one recovery host's folder of a pre-incident bundle. Client hosts do not need
 * them, because the top level has its own version of each.
 */
const planDocument =
  /^([^/]+)\/(?:REVIEW\.md|RUNBOOK\.html|inventory\.json|review\.sh|before\/(?:watch\.sh|alerts\.yml))$/u;

/** Who needs a file. */
export type Holder =
  | { readonly kind: 'everyone' }
  /** Only the complete archive contains the file. */
  | { readonly kind: 'reviewer' }
  /** `host` is the host that runs the script, or the recovery host whose folder contains the document. */
  | { readonly kind: 'script' | 'document'; readonly host: string };

export function mapHolders(
  paths: readonly string[],
  scripts: ScriptHosts,
): ReadonlyMap<string, Holder> {
  // Releases without REVIEW.html have a review.sh that expects every document on every host, so their documents are not
  // divided.
  const isDivided = paths.includes('REVIEW.html');
  const getHolder = (path: string): Holder => {
    const host = scripts.get(path);
    if (host !== undefined) return { kind: 'script', host };
    if (!isDivided) return { kind: 'everyone' };
    if (reviewPage.test(path)) return { kind: 'reviewer' };
    const [, recoveryHost] = planDocument.exec(path) ?? [];
    return recoveryHost === undefined
      ? { kind: 'everyone' }
      : { kind: 'document', host: recoveryHost };
  };
  return new Map(paths.map((path) => [path, getHolder(path)]));
}

/**
 * Finds the files that a per-host archive omits on purpose, and maps each to a host that it is meant for. A host counts
 * as omitted only if all of its scripts are missing and another host's scripts are present. Any other missing file is
 * an error.
 */
export function findOmittedFiles(
  holders: ReadonlyMap<string, Holder>,
  isThere: (path: string) => boolean,
): ScriptHosts {
  const scripts = [...holders].flatMap(([path, holder]) =>
    holder.kind === 'script' ? { path, host: holder.host } : [],
  );
  const present = new Set(scripts.filter(({ path }) => isThere(path)).map(({ host }) => host));
  const absent = scripts.find(({ host }) => !present.has(host))?.host;
  if (present.size === 0) return new Map();
  return new Map(
    [...holders].flatMap(([path, holder]) => {
      if (holder.kind === 'everyone' || isThere(path)) return [];
      const host = holder.kind === 'reviewer' ? absent : holder.host;
      return host === undefined || present.has(host) ? [] : [[path, host] as const];
    }),
  );
}
