// Parses the script names of earlier releases (up to format plan/8), such as `if-needed/01-remove-host-2-on-host-1.sh`.
// Old bundles and logs still contain such names.

/**
 * Maps the first word of an old script name to the kind of script. The first match counts, so `start-clients` must come
 * before `start`.
 */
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
 * Parses a script name of an earlier release. Returns the kind of script, the host that it runs on, and its target
 * host. A host ID may contain `-on-`, which makes a name such as `remove-A-on-B` ambiguous. So B is first looked for
 * among the known IDs in `hosts`.
 */
export function parseOldScriptName(path: string, hosts: readonly string[] = []) {
  const name = path.replace(/^(?:.*\/)?(?:\d+-)?|\.sh$/gu, '');
  const word = words.find((each) => name.startsWith(`${each}-`));
  if (word === undefined || !name.includes('-on-')) return undefined;
  const [role, rest] = [roleOfWord[word], name.slice(word.length)];
  if (rest.startsWith('-on-')) return { role, host: rest.slice('-on-'.length), target: null };
  const host = hosts.find((each) => rest.endsWith(`-on-${each}`)) ?? rest.replace(/^.*-on-/u, '');
  return { role, host, target: rest.slice(1, -`-on-${host}`.length) };
}

/**
 * Parses all script names in a log of an earlier release. The first pass collects host IDs from the names that contain
 * only one host. The second pass uses those IDs to split ambiguous names such as `remove-A-on-B`.
 */
export function parseOldScriptNamesInLog(names: readonly string[]) {
  const hosts = names
    .map((name) => parseOldScriptName(name))
    .flatMap((each) => (each?.target === null ? each.host : []));
  return new Map(
    names.map((name) => {
      const unknown = { role: '', host: name.replace(/^.*-on-|\.sh$/gu, ''), target: null };
      return [name, parseOldScriptName(name, hosts) ?? unknown] as const;
    }),
  );
}
