// An operator who does what the scripts print, and knows only which machines are lost for good.

import { Finding } from './invariants.ts';
import type { Scenario } from './scenario.ts';
import { changeWorld, type Result, readHost, runOnHost } from './world.ts';

export interface Command {
  readonly host: string;
  /** recover.sh, or a script in the recovery host's bundle. */
  readonly script: string;
  readonly flags: Readonly<Record<string, string>>;
}

export type Ending = 'finished' | 'quorum returned';

export interface Operator {
  readonly scenario: Scenario;
  /** The backup that was copied off the first host before the incident. */
  readonly backup: string;
  recoveryHost: string;
  /** What recover.sh has said to add on any other host. */
  movedOption: Command['flags'];
  /** What the operator means to run, next command first. */
  agenda: readonly Command[];
}

export function recoverOn(host: string, flags: Command['flags'] = {}): Command {
  return { host, script: 'recover.sh', flags };
}

interface Situation {
  readonly operator: Operator;
  readonly command: Command;
  readonly output: string;
}

/** Returns the commands that take the place of the one that has just run. */
type Reaction = (situation: Situation, ...captured: string[]) => readonly Command[] | Ending;

const again = ({ command }: Situation) => [command];

function addFlag({ command }: Situation, flag: string, value: string): readonly Command[] {
  return [{ ...command, flags: { ...command.flags, [flag]: value } }];
}

function addOwnAddress({ command }: Situation): readonly Command[] {
  const { host, script, flags } = command;
  const own = {
    ...(script === 'recover.sh' && { '--host': host }),
    '--address': readHost(host, 'addresses'),
  };
  return [{ ...command, flags: { ...flags, ...own } }];
}

function waitAndRetry(situation: Situation): readonly Command[] {
  changeWorld('tick 60');
  return again(situation);
}

function runFirst({ command }: Situation, script: string): readonly Command[] {
  return script === command.script
    ? [command]
    : [{ host: command.host, script, flags: {} }, command];
}

function typeCommand({ command }: Situation, typed: string): void {
  runOnHost(
    command.host,
    `export DOCKER_HOST=unix:///run/docker.sock DOCKER_CONFIG=/nonexistent; ${typed}`,
  );
}

function powerOff(hosts: string): void {
  for (const host of hosts.split(/[, ]/u)) changeWorld(`switched_off ${host}`);
}

function fateOf({ operator }: Situation, host: string) {
  return operator.scenario.hosts.find(({ id }) => id === host)?.fate;
}

function hasLostDisk(situation: Situation, host: string): boolean {
  const isNew = fateOf(situation, host) === 'replaced' && readHost(host, 'joined') === '';
  return isNew || fateOf(situation, host) === 'gone';
}

function removeHosts(situation: Situation, hosts: readonly string[], flag = '--gone'): Command {
  const intact = hosts.find((host) => !hasLostDisk(situation, host));
  if (intact !== undefined && situation.operator.scenario.rejoin !== 'guide') {
    throw new Finding(`the advice is to remove ${intact}, whose disk is intact`);
  }
  return recoverOn(situation.operator.recoveryHost, { [flag]: hosts.join(',') });
}

/** Takes a printed recover.sh command as it is. */
function paste(host: string, printed: string): Command {
  const options = printed.matchAll(/(--[a-z-]+)(?: (?!--)(\S+))?/gu);
  return recoverOn(
    host,
    Object.fromEntries([...options].map(([, flag, value = '']) => [flag, value])),
  );
}

/** Goes to a host or, if it no longer exists, takes the alternative that the script must have offered. */
function goTo(situation: Situation, host: string, printed = ''): Command {
  if (fateOf(situation, host) !== 'gone') return paste(host, printed);
  const [, flag, hosts] =
    [...situation.output.matchAll(/(--gone|--retire) ([\w,-]+)/gu)].findLast(([, , named = '']) =>
      named.split(',').includes(host),
    ) ?? [];
  if (hosts === undefined) {
    throw new Finding(`the only advice is to go to ${host}, which no longer exists`);
  }
  return removeHosts(situation, hosts.split(','), flag);
}

/** Reactions to the last line of a successful run. */
const handOvers: readonly (readonly [RegExp, Reaction])[] = [
  [/^The recovery is finished/u, () => 'finished'],
  [
    /Log in to (\S+) .* --gone (\S+)/u,
    (situation, host, gone) => [
      { ...removeHosts(situation, gone.split(',')), host },
      situation.command,
    ],
  ],
  [
    /Log in to (\S+) .*and run: bash recover\.sh(.*)$/u,
    (situation, host, printed) => [goTo(situation, host, printed)],
  ],
];

/** Reactions to an error and its fix. The first match counts. */
const fixes: readonly (readonly [RegExp, Reaction])[] = [
  [/add (--host HOST )?--address (?:ADDRESS|with)/u, addOwnAddress],
  [
    /then add --fenced (\S+)/u,
    (situation, hosts) => {
      // This host is named for the machine that it has left behind.
      for (const host of hosts.split(',')) if (host !== situation.command.host) powerOff(host);
      return addFlag(situation, '--fenced', hosts);
    },
  ],
  [
    /join-token (?:-q )?(\w+)/u,
    (situation, role) => addFlag(situation, '--swarm-token-file', `/root/${role}-token`),
  ],
  [
    /add (--drop-writes-since-restore|--writes-paused)/u,
    (situation, flag) => addFlag(situation, flag, ''),
  ],
  [
    /add (--(?:delete|restore)-database) (\S+)/u,
    (situation, flag, databases) => addFlag(situation, flag, databases),
  ],
  [
    /add --accept-divergence (\S+)/u,
    (situation, database) => addFlag(situation, '--accept-divergence', database),
  ],
  [
    /Fix: restore a backup: bash recover\.sh --from (.+)/u,
    (situation, file) =>
      addFlag(situation, '--from', file === 'FILE' ? situation.operator.backup : file),
  ],
  [
    /Fix: (?:roll back here with (\S+), then )?recover on (\S+) with its bundle/u,
    ({ command }, undo, host) => [
      ...(undo ? [{ ...command, script: undo, flags: {} }] : []),
      { ...recoverOn(host), flags: { '--recovery-host': host } },
    ],
  ],
  [
    /Fix: finish it with its own bundle \(bash recover\.sh --recovery-host (\S+)\)/u,
    (situation, host) => addFlag(situation, '--recovery-host', host),
  ],
  [
    /no stack file to deploy\nFix: copy it to (.*), then run/u,
    (situation, path) => {
      changeWorld(`write_stack_file "$WORLD/disk/${situation.command.host}${path}"`);
      return again(situation);
    },
  ],
  [/Fix: run this command on (\S+)/u, ({ command }, host) => [{ ...command, host }]],
  [
    /ERROR: (\S+) .*\nFix: .*To remove it anyway, stop its Control Plane/u,
    (situation, host) => {
      powerOff(host);
      return again(situation);
    },
  ],
  [
    /ERROR: (.+) can elect a leader.*\nFix: .*To continue this recovery, power off the other servers/u,
    (situation, voters) => {
      for (const host of voters.split(' ')) if (host !== situation.command.host) powerOff(host);
      return again(situation);
    },
  ],
  [
    /quorum is not lost: .* \(here: (.*?)\)\. /u,
    (situation, typed) => {
      typeCommand(situation, typed);
      return 'quorum returned';
    },
  ],
  [/quorum is not lost/u, () => 'quorum returned'],
  [/Fix: keep that cluster and roll back here with (\S+),/u, runFirst],
  [/Fix: keep (?:it|that cluster);/u, () => []],
  [
    /Fix: (?:finish it: |make sure that nobody is, then )?run (\S+-on-\S+\.sh) (?:again|first)/u,
    runFirst,
  ],
  [
    /Fix: (?:start it if it is stopped \(|.* it cannot start: )?((?:docker service|docker kill|systemctl stop|rm -f) .*?)\)?, then run this/u,
    (situation, typed) => {
      typeCommand(situation, typed);
      return waitAndRetry(situation);
    },
  ],
  [
    /Fix: wait for (\S+) to start, or run recover\.sh there.*add --also/u,
    (situation, list) => {
      const hosts = list.split(',');
      const intact = hosts.filter((host) => !hasLostDisk(situation, host));
      if (intact.length > 0) return [...intact.map((host) => recoverOn(host)), situation.command];
      return addFlag(
        situation,
        '--also',
        [situation.command.flags['--also'] ?? [], hosts].flat().join(','),
      );
    },
  ],
  [
    /Fix: wait for (\S+) to start, or run recover\.sh there.*run recover\.sh --gone/u,
    (situation, list) => {
      const hosts = list.split(',');
      const intact = hosts.find((host) => !hasLostDisk(situation, host));
      return [intact ? recoverOn(intact) : removeHosts(situation, hosts)];
    },
  ],
  [
    /Fix: if a primary still runs on (\S+), power its host off/u,
    (situation, hosts) => {
      for (const host of situation.operator.scenario.replica?.hosts ?? []) {
        if (hosts.split(',').includes(host))
          changeWorld(`stop_patroni app-n1-${host.replaceAll('-', '')}`);
      }
      return waitAndRetry(situation);
    },
  ],
  [
    /Fix: run on \S+: bash recover\.sh --gone (\S+); then on/u,
    (situation, host) => [removeHosts(situation, [host]), recoverOn(host)],
  ],
  [
    /Fix: (?:finish phases 1 to 4 first: )?on (\S+), run bash recover\.sh/u,
    (situation, host) => [goTo(situation, host)],
  ],
  [
    /Fix: .*run bash recover\.sh there.*--gone (\S+)/u,
    (situation, host) => [goTo(situation, host)],
  ],
  [
    /healthy hosts: (\S+) .*\nFix: .*run bash recover\.sh there/u,
    (situation, host) => [goTo(situation, host)],
  ],
  [
    /running on (\S+).*\nFix: run bash recover\.sh there/u,
    (situation, host) => [goTo(situation, host)],
  ],
  [
    /Fix: restart \S+ on (\S+), then/u,
    (situation, host) => {
      if (hasLostDisk(situation, host)) return [removeHosts(situation, [host])];
      changeWorld(`rebooted ${host}; switched_on ${host}`);
      return waitAndRetry(situation);
    },
  ],
  [
    /If no manager is left: (docker swarm leave --force)/u,
    (situation, typed) => {
      const isManager = ({ id }: { id: string }) =>
        readHost(id, 'power') === 'on' && readHost(id, 'swarm') === 'manager';
      if (!situation.operator.scenario.hosts.some(isManager)) typeCommand(situation, typed);
      return waitAndRetry(situation);
    },
  ],
  [/Fix: .*run (?:this script|recover\.sh) again/iu, waitAndRetry],
];

/** Reads the output of the command at the top of the agenda, and updates the agenda. */
export function followAdvice(
  operator: Operator,
  command: Command,
  { status, output }: Result,
): Ending | null {
  const later = operator.agenda.slice(1);
  const [, moved] = /^On any other host, add: --moved (\S+)/mu.exec(output) ?? [];
  if (moved !== undefined) operator.movedOption = { '--moved': moved };
  // Unfinished business comes before a hand-over to the next host.
  if (
    status === 0 &&
    later.length > 0 &&
    !/run: bash recover\.sh --(gone|join) .*\n$/u.test(output)
  ) {
    operator.agenda = later;
    return null;
  }
  const errors = output.match(/^ERROR: .*\nFix: .*/gmu);
  const advice =
    status === 0
      ? output.trimEnd().split('\n').at(-1)
      : errors?.at(output.includes('First follow the advice of') ? 0 : -1);
  if (advice === undefined) throw new Finding(`exit status ${status} without advice`);
  for (const [pattern, react] of status === 0 ? handOvers : fixes) {
    const match = pattern.exec(advice);
    if (match === null) continue;
    const reaction = react({ operator, command, output }, ...match.slice(1));
    if (typeof reaction === 'string') return reaction;
    operator.agenda = [...reaction, ...later];
    return null;
  }
  throw new Finding(`the operator cannot follow this advice: ${advice}`);
}
