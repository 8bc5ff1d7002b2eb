// Decides which files of a bundle go into the archive of which host. bundle.sh applies the same rule.

import { getScriptHost } from '../plan/jobs.ts';

/** Maps each script path to the host it runs on. */
export type ScriptHosts = ReadonlyMap<string, string>;

/** Which archives contain a file of the bundle. */
export type Holder =
  | { readonly kind: 'everyone' }
  /** The file is only in the archive of the whole bundle, and in no host's archive. */
  | { readonly kind: 'reviewer' }
  /**
   * A file of kind `script` goes only into the archive of its host. A file of kind `document` goes to every server, and
   * exists only in bundles of earlier releases.
   */
  | { readonly kind: 'script' | 'document'; readonly host: string };

/**
 * Maps each file to the archives that contain it. A host's archive has everything except AUDIT.html and the folders of
 * other hosts. AUDIT.html is left out because it only repeats the scripts' code.
 */
export function mapFilesToArchives(paths: readonly string[]): ReadonlyMap<string, Holder> {
  const getArchivesForFile = (path: string): Holder => {
    const host = getScriptHost(path);
    if (host !== undefined) return { kind: 'script', host };
    return { kind: path === 'AUDIT.html' ? 'reviewer' : 'everyone' };
  };
  return new Map(paths.map((path) => [path, getArchivesForFile(path)]));
}

/**
 * Finds the files that are missing on purpose. A bundle unpacked from one host's archive lacks the other hosts' files.
 * Maps each such file to a host whose archive has it. A host's scripts count as omitted only if all of them are
 * missing, and some other host's scripts are present.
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
