// Names the scripts of a bundle. The number is a script's position in the order of execution, and
// the host after `-on-` is where it runs.

import type { Script } from './ir.ts';

/** The properties that determine a script's path. */
type Named = Pick<Script, 'role' | 'host' | 'subject' | 'when' | 'order'>;

/**
 * The word for each role in the names of scripts and templates. Some words differ from their role, because the role
 * names in plan.json cannot change.
 */
export const actions: Readonly<Record<Script['role'], string>> = {
  prepare: 'prepare',
  restore: 'restore',
  rewrite: 'rewrite',
  start: 'start',
  reattach: 'reattach',
  remove: 'remove',
  join: 'join',
  'client-swarm': 'enter-swarm',
  'client-restart': 'restart',
  'client-clear': 'clear',
  'client-join': 'join-client',
  clients: 'start-clients',
  verify: 'verify',
  'verify-databases': 'verify-databases',
  're-add': 're-add',
  promote: 'promote',
  repair: 'repair',
  snapshot: 'snapshot',
  rehearse: 'rehearse',
  'install-timer': 'install-timer',
  undo: 'undo',
};

/** The scripts that the recovery is expected to run are at the top of the bundle. The others are in folders. */
const folders: Readonly<Record<Script['when'], string>> = {
  always: '',
  'if-needed': 'if-needed/',
  before: 'before/',
  undo: 'undo/',
};

/** Returns a name such as `reattach-on-host-2`, or `remove-host-2-on-host-1` for a script that acts on another host. */
function getScriptName({ role, host, subject }: Named): string {
  const about = subject === host && role !== 're-add' ? '' : `-${subject}`;
  return `${actions[role]}${about}-on-${host}`;
}

/**
 * Names scripts that are given in execution order. Numbers start at 1 in each directory and are
 * zero-padded, so names are unique and sort in execution order. Scripts that can run at any time
 * are not numbered.
 */
export function assignScriptPaths(scripts: readonly Named[]): readonly string[] {
  const total = new Map<string, number>();
  for (const { when, order } of scripts) {
    if (order !== null) total.set(when, (total.get(when) ?? 0) + 1);
  }
  const used = new Map<string, number>();
  return scripts.map((script) => {
    const number = (used.get(script.when) ?? 0) + 1;
    used.set(script.when, number);
    const width = Math.max(2, String(total.get(script.when)).length);
    const numbered = script.order !== null;
    const prefix = numbered ? `${String(number).padStart(width, '0')}-` : '';
    return `${folders[script.when]}${prefix}${getScriptName(script)}.sh`;
  });
}
