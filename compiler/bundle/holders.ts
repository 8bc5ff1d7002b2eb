// Decides which files of a bundle go into the archive of which host. bundle.sh applies the same rule.

import type { ScriptHosts } from './detect.ts';

const reviewPage = /(?:^|\/)REVIEW\.html$/u;

/** In a pre-incident bundle, the top level has its own version of each of these. */
const planDocument =
  /^([^/]+)\/(?:REVIEW\.md|RUNBOOK\.html|inventory\.json|review\.sh|before\/(?:watch\.sh|alerts\.yml))$/u;

/** Who needs a file. */
export type Holder =
  | { readonly kind: 'everyone' }
  /** It is only in the complete archive. */
  | { readonly kind: 'reviewer' }
  /** The host that runs a script, or the recovery host of a document. */
  | { readonly kind: 'script' | 'document'; readonly host: string };

export function mapHolders(
  paths: readonly string[],
  scripts: ScriptHosts,
): ReadonlyMap<string, Holder> {
  // The review.sh of earlier releases, which had no such page, expects every document.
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
 * The files that a copy leaves out because it is for other hosts, each with such a host. A host is
 * left out only if all its scripts are missing and another host's are present.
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
