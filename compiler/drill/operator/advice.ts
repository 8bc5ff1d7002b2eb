// How the scripted operator, which stands in for a person, reacts to the scripts' output in a simulated cluster. The
// simulation injects faults, so it causes errors that the tests on real clusters never see. The operator follows the
// printed advice. Apart from that advice, it knows only which machines are permanently lost.

import type { Incident } from '../incident.ts';
import { Finding } from '../invariants.ts';
import { changeWorld, readHost, readWorld, runOnHost } from '../world.ts';
import {
  addOptions,
  createRecoverStep,
  getOption,
  type Reaction,
  type Rule,
  type Situation,
  type Step,
  setOption,
} from './operator.ts';
import { createNextHostRule, finish, getClosingLine, isFinished } from './rules.ts';

/** What the scripted operator knows about the incident, and remembers between commands. */
export interface Notes {
  readonly incident: Incident;
  /** The backup that was copied off the first host before the incident. */
  readonly backup: string;
  recoveryHost: string;
  /** The value of --moved that recover.sh has printed. The operator passes it on the other hosts. */
  moved?: string;
  /** The last unreachable client host on which the operator ran recover.sh. */
  triedClient?: string;
}

type Context = Situation & { readonly notes: Notes };

type Remedy = (situation: Context, ...captured: string[]) => Reaction;

function retryWithOption({ step }: Context, flag: string, value: string): readonly Step[] {
  return [setOption(step, flag, value)];
}

function retryWithHostAddress({ step }: Context): readonly Step[] {
  const named = step.script === 'recover.sh' ? setOption(step, '--host', step.host) : step;
  return [setOption(named, '--address', readHost(step.host, 'addresses'))];
}

function waitAndRetry(): Reaction {
  changeWorld('tick 60');
  return 'retry';
}

function runScriptThenRetry({ step }: Context, script: string): readonly Step[] {
  return script === step.script ? [step] : [{ host: step.host, script, options: [] }, step];
}

function runOnCurrentHost({ step }: Context, typed: string): void {
  runOnHost(
    step.host,
    `export DOCKER_HOST=unix:///run/docker.sock DOCKER_CONFIG=/nonexistent; ${typed}`,
  );
}

function powerOff(hosts: string): void {
  for (const host of hosts.split(/[, ]/u)) changeWorld(`switched_off ${host}`);
}

function getHostOutcome({ notes }: Pick<Context, 'notes'>, host: string) {
  return notes.incident.hosts.find(({ id }) => id === host)?.outcome;
}

/**
 * Whether a host's data is lost for good. That is so if the host is retired, or if a new machine has replaced it and
 * has not joined the cluster yet.
 */
export function hasLostDisk(situation: Pick<Context, 'notes'>, host: string): boolean {
  const { incident, recoveryHost } = situation.notes;
  const wasRolledBack = host === incident.firstHost && host !== recoveryHost;
  const isNew =
    getHostOutcome(situation, host) === 'replaced' ||
    (wasRolledBack && incident.condition === 'new machine');
  return (isNew && readHost(host, 'joined') === '') || getHostOutcome(situation, host) === 'gone';
}

export const hasDamagedData = (host: string): boolean =>
  readWorld(`disk/${host}${readHost(host, 'data')}/etcd/member/snap/db`).includes('corrupted');

/** Returns a run of recover.sh that replaces or retires hosts. Throws if it would needlessly remove an intact host. */
function createRemovalStep(situation: Context, hosts: readonly string[], flag = '--replace'): Step {
  const intact = hosts.find((host) => !hasLostDisk(situation, host));
  if (intact !== undefined && situation.notes.incident.rejoin !== 'guide') {
    throw new Finding(`the advice is to remove ${intact}, whose disk is intact`);
  }
  return createRecoverStep(situation.notes.recoveryHost, `${flag} ${hosts.join(',')}`);
}

/**
 * Returns the step that continues the recovery on `host`. If `host` no longer exists, returns the step that the
 * script's output suggests for that case. Throws if the output suggests none.
 */
function continueOnHost(situation: Context, host: string, printed = createRecoverStep(host)): Step {
  if (getHostOutcome(situation, host) !== 'gone') return printed;
  // On a terminal, recover.sh offers the alternative as an answer to its prompt, and not as a command.
  if (situation.output.includes(`If ${host} will not return after all`))
    return createRecoverStep(situation.notes.recoveryHost);
  const named = [...situation.output.matchAll(/recover\.sh((?: --(?:replace|retire) [\w,-]+)+)/gu)]
    .map(([, options = '']) => options)
    .findLast((options) => options.split(/[ ,]/u).includes(host));
  if (named === undefined) {
    throw new Finding(`the only advice is to go to ${host}, which no longer exists`);
  }
  return checkRemovalStep(situation, createRecoverStep(situation.notes.recoveryHost, named));
}

/**
 * Checks a command that a script has printed for replacing or retiring hosts, before the operator runs it. Throws if
 * the command needlessly removes an intact host.
 */
function checkRemovalStep(situation: Context, step: Step): Step {
  const hosts = step.options.filter((_, at) =>
    /^--re(place|tire)$/u.test(step.options[at - 1] ?? ''),
  );
  createRemovalStep(situation, hosts.join().split(','));
  return step;
}

/** The operator's reaction to each error message and its "Fix:" line. The first matching pattern is used. */
const fixes: readonly (readonly [RegExp, Remedy])[] = [
  [/add (--host HOST )?--address (?:ADDRESS|with)/u, retryWithHostAddress],
  [
    /then add --fenced (\S+)/u,
    (situation, hosts) => {
      // Never power off the host that the operator is on. If --fenced names that host, it means the host's old machine,
      // and the operator is on its replacement.
      for (const host of hosts.split(',')) if (host !== situation.step.host) powerOff(host);
      return retryWithOption(situation, '--fenced', hosts);
    },
  ],
  [
    /join-token (?:-q )?(\w+)/u,
    (situation, role) => retryWithOption(situation, '--swarm-token-file', `/root/${role}-token`),
  ],
  [
    /add (--drop-writes-since-restore|--writes-paused)/u,
    ({ step }, flag) => [step.options.includes(flag) ? step : addOptions(step, flag)],
  ],
  [
    /add (--(?:delete|restore)-database) (\S+)/u,
    (situation, flag, databases) => retryWithOption(situation, flag, databases),
  ],
  [
    /add --remove-running (\S+)/u,
    (situation, host) =>
      hasLostDisk(situation, host)
        ? [addOptions(situation.step, '--remove-running', host)]
        : [createRecoverStep(host)],
  ],
  [
    /add --data-lost (\S+)/u,
    (situation, databases) => {
      if (situation.notes.incident.condition !== 'new machine')
        throw new Finding(
          `the data of ${databases} is reported as missing, although this machine has it`,
        );
      return retryWithOption(situation, '--data-lost', databases);
    },
  ],
  [
    /Postgres accepts no query from .*\nFix: .*add --open-node (\S+)/u,
    (situation, nodes) => [addOptions(situation.step, '--open-node', nodes)],
  ],
  [
    /add --accept-divergence (\S+)/u,
    (situation, database) => retryWithOption(situation, '--accept-divergence', database),
  ],
  [
    /Fix: restore a backup: bash recover\.sh --from (.+)/u,
    (situation, file) =>
      retryWithOption(situation, '--from', file === 'FILE' ? situation.notes.backup : file),
  ],
  [
    /Fix: (?:roll back here with (\S+), then )?recover on (\S+) with its (?:bundle|scripts)/u,
    ({ step }, undo, host) => [
      ...(undo ? [{ ...step, script: undo, options: [] }] : []),
      createRecoverStep(host, `--recovery-host ${host}`),
    ],
  ],
  [
    /Fix: finish it with its own bundle \(bash recover\.sh --recovery-host (\S+)\)/u,
    (situation, host) => retryWithOption(situation, '--recovery-host', host),
  ],
  [
    /Fix: add --recovery-host HOST\. To learn which host/u,
    (situation) => retryWithOption(situation, '--recovery-host', situation.notes.recoveryHost),
  ],
  [
    /no stack file to deploy\nFix: copy it to (.*), then run/u,
    (situation, path) => {
      changeWorld(`write_stack_file "$WORLD/disk/${situation.step.host}${path}"`);
      return 'retry';
    },
  ],
  [/Fix: run this command on (\S+)/u, ({ step }, host) => [{ ...step, host }]],
  [
    /ERROR: (\S+) .*\nFix: .*To remove it anyway, stop its Control Plane/u,
    (_, host) => {
      powerOff(host);
      return 'retry';
    },
  ],
  [
    /ERROR: (.+) can elect a leader.*\nFix: .*To continue this recovery, power off the other servers/u,
    (situation, voters) => {
      for (const host of voters.split(' ')) if (host !== situation.step.host) powerOff(host);
      return 'retry';
    },
  ],
  [
    /quorum is not lost: .* \(here: (.*?)\)\. /u,
    (situation, typed) => {
      const { step, notes, output } = situation;
      if (hasDamagedData(step.host) && output.includes('If the data here is damaged, add --from'))
        return retryWithOption(situation, '--from', notes.backup);
      runOnCurrentHost(situation, typed);
      return 'quorum returned';
    },
  ],
  [/quorum is not lost/u, () => 'quorum returned'],
  [/Fix: keep that cluster and roll back here with (\S+),/u, runScriptThenRetry],
  [
    /Fix: keep (?:it|that cluster);/u,
    ({ notes, later }) => (later.length > 0 ? [] : [createRecoverStep(notes.recoveryHost)]),
  ],
  [
    /Fix: (?:finish it: |make sure that nobody else is recovering that host, then )?run (\S+\/[1-4]-\w+\.sh|rollback\.sh) (?:again|first)/u,
    runScriptThenRetry,
  ],
  [
    /Fix: (?:start the Control Plane if it is stopped \(|.* it cannot start: )?((?:docker service|docker kill|systemctl stop|rm -f) .*?)\)?, then run this/u,
    (situation, typed) => {
      runOnCurrentHost(situation, typed);
      return waitAndRetry();
    },
  ],
  [
    /Fix: wait for (\S+) to start, or run recover\.sh there.*add --(?:also|replace)/u,
    (situation, list) => {
      const hosts = list.split(',');
      const intact = hosts.filter((host) => !hasLostDisk(situation, host));
      if (intact.length > 0)
        return [...intact.map((host) => createRecoverStep(host)), situation.step];
      return retryWithOption(
        situation,
        '--also',
        [getOption(situation.step, '--also') ?? [], hosts].flat().join(','),
      );
    },
  ],
  [
    /Fix: wait for (\S+) to start, or run recover\.sh there/u,
    (situation, list) => {
      const hosts = list.split(',');
      const intact = hosts.find((host) => !hasLostDisk(situation, host));
      return [intact ? createRecoverStep(intact) : createRemovalStep(situation, hosts)];
    },
  ],
  [
    /Fix: if a primary still runs on (\S+), power its host off/u,
    (situation, hosts) => {
      for (const host of situation.notes.incident.replica?.hosts ?? []) {
        if (hosts.split(',').includes(host))
          changeWorld(`stop_patroni app-n1-${host.replaceAll('-', '')}`);
      }
      return waitAndRetry();
    },
  ],
  [
    /Fix: run on \S+: bash recover\.sh --replace (\S+) --remove-running \S+; then on/u,
    (situation, host) => [
      addOptions(createRemovalStep(situation, [host]), '--remove-running', host),
      createRecoverStep(host),
    ],
  ],
  [
    /Fix: on (\S+), run bash recover\.sh; if that has nothing to do, restart/u,
    (situation, host) => {
      if (hasLostDisk(situation, host)) return [createRemovalStep(situation, [host])];
      if (situation.notes.triedClient === host) changeWorld(`rebooted ${host}`);
      situation.notes.triedClient = host;
      changeWorld(`switched_on ${host}; tick 60`);
      return [createRecoverStep(host), situation.step];
    },
  ],
  [
    /Fix: (?:finish phases 1 to 4 first: )?on (\S+), run bash recover\.sh/u,
    (situation, host) => [continueOnHost(situation, host)],
  ],
  [
    /Fix: .*run bash recover\.sh there.*--replace ([\w-]+)/u,
    (situation, host) => [continueOnHost(situation, host)],
  ],
  [
    /ERROR: (\S+) is not a ready node.*\nFix: start it and run bash recover\.sh there/u,
    (situation, host) => [continueOnHost(situation, host)],
  ],
  [
    /healthy hosts: (\S+) .*\nFix: .*run bash recover\.sh there/u,
    (situation, host) => [continueOnHost(situation, host)],
  ],
  [
    /running on (\S+).*\nFix: run bash recover\.sh there/u,
    (situation, host) => [continueOnHost(situation, host)],
  ],
  [
    /If no manager is left: (docker swarm leave --force)/u,
    (situation, typed) => {
      const isManager = ({ id }: { id: string }) =>
        readHost(id, 'power') === 'on' && readHost(id, 'swarm') === 'manager';
      if (!situation.notes.incident.hosts.some(isManager)) runOnCurrentHost(situation, typed);
      return waitAndRetry();
    },
  ],
  [
    /If docker node ls fails on (\S+), first run bash recover\.sh/u,
    ({ step }, host) =>
      readHost(host, 'swarm') === 'manager' ? waitAndRetry() : [createRecoverStep(host), step],
  ],
  [/Fix: .*run (?:this script|recover\.sh) again/iu, waitAndRetry],
];

/** Lists the rules by which the scripted operator reacts to a script's output, in order of priority. */
export function listRules(notes: Notes): readonly Rule[] {
  const noteMoves: Rule = ({ output }) => {
    const [, moved] =
      /^When you run recover.sh on any other host, add: --moved (\S+)/mu.exec(output) ?? [];
    if (moved !== undefined) notes.moved = moved;
    return undefined;
  };
  const handOver = createNextHostRule(({ step }, situation) => {
    const context = { ...situation, notes };
    const gone = getOption(step, '--replace') ?? getOption(step, '--retire');
    if (gone === undefined) return [continueOnHost(context, step.host, step)];
    return [checkRemovalStep(context, step), situation.step];
  });
  return [
    noteMoves,
    (situation) =>
      endsWithNextStep(situation) || isFinished(situation)
        ? undefined
        : followErrorAdvice({ ...situation, notes }),
    resumePostponedSteps,
    finish,
    handOver,
  ];
}

/**
 * Whether the script ended by naming the next step, and not with an error. The exit status alone does not show this,
 * because recover.sh also exits nonzero when the recovery continues on another host.
 */
const endsWithNextStep = ({ status, output }: Situation): boolean =>
  status === 0 || (!output.includes('ERROR: ') && getClosingLine(output).startsWith('Next: '));

/**
 * Sends the scripted operator back to any steps that it has postponed, before it moves on to the next host. Does not
 * apply if the script's last line says to replace, retire or join a host, because that is more urgent.
 */
const resumePostponedSteps: Rule = ({ later, output }) => {
  const isUrgent = /run: bash recover\.sh --(replace|retire|join) /u.test(getClosingLine(output));
  return later.length > 0 && !isUrgent ? [] : undefined;
};

/** Returns the operator's reaction to the "Fix:" line of a failed script. Throws if no known reaction matches. */
function followErrorAdvice(situation: Context): Reaction {
  const { status, output } = situation;
  const errors = output.match(/^ERROR: .*\nFix: .*/gmu);
  const advice = errors?.at(output.includes('First follow the advice of') ? 0 : -1);
  if (advice === undefined) throw new Finding(`exit status ${status} without advice`);
  for (const [pattern, remedy] of fixes) {
    const match = pattern.exec(advice);
    if (match !== null) return remedy(situation, ...match.slice(1));
  }
  throw new Finding(`the operator cannot follow this advice: ${advice}`);
}
