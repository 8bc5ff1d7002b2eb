// Reads the names that scripts had up to plan/8, such as `if-needed/01-remove-host-2-on-host-1.sh`. Bundles and logs have them.

/** The word in a script's name, and the role that it stands for. Of two words that begin alike, the longer comes first. */
const roleOfWord = {
  prepare: 'prepare',
  restore: 'restore',
  rewrite: 'rewrite',
  'start-clients': 'clients',
  start: 'start',
  reattach: 'reattach',
  remove: 'remove',
  'join-client': 'client-join',
  join: 'join',
  'enter-swarm': 'client-swarm',
  restart: 'client-restart',
  clear: 'client-clear',
  'verify-databases': 'verify-databases',
  verify: 'verify',
  're-add': 're-add',
  promote: 'promote',
  repair: 'repair',
  snapshot: 'snapshot',
  rehearse: 'rehearse',
  'install-timer': 'install-timer',
  undo: 'undo',
} as const;

const words = Object.keys(roleOfWord) as readonly (keyof typeof roleOfWord)[];

/**
 * Returns the role of a script, its host, and the other host that it acts on. A host ID may itself contain `-on-`, which
 * makes `remove-A-on-B` ambiguous, so `hosts` are tried first.
 */
export function readEarlierName(path: string, hosts: readonly string[] = []) {
  const name = path.replace(/^(?:.*\/)?(?:\d+-)?|\.sh$/gu, '');
  const word = words.find((each) => name.startsWith(`${each}-`));
  if (word === undefined || !name.includes('-on-')) return undefined;
  const [role, rest] = [roleOfWord[word], name.slice(word.length)];
  if (rest.startsWith('-on-')) return { role, host: rest.slice('-on-'.length), target: null };
  const host = hosts.find((each) => rest.endsWith(`-on-${each}`)) ?? rest.replace(/^.*-on-/u, '');
  return { role, host, target: rest.slice(1, -`-on-${host}`.length) };
}

/**
 * Parses the script names in one log. Names that mention a single host reveal the host IDs, which resolves the
 * ambiguous names that mention two.
 */
export function readEarlierLogNames(names: readonly string[]) {
  const hosts = names
    .map((name) => readEarlierName(name))
    .flatMap((each) => (each?.target === null ? each.host : []));
  return new Map(
    names.map((name) => {
      const unknown = { role: '', host: name.replace(/^.*-on-|\.sh$/gu, ''), target: null };
      return [name, readEarlierName(name, hosts) ?? unknown] as const;
    }),
  );
}
