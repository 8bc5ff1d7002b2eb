// Adapts the operator to the Spock lab: it types only what recover.sh has printed, including SQL.

import {
  addOptions,
  createRecoverStep,
  formatStep,
  operate,
  type Rule,
  type Step,
  setOption,
} from '../../../compiler/drill/operator/operator.ts';
import {
  createJoinTokenRule,
  createMissingHostRule,
  createNextHostRule,
  isFinished,
  type Travel,
} from '../../../compiler/drill/operator/rules.ts';
import { getAddressOptions, handOverToken, hostOf, tokenFile } from '../cluster.ts';
import { findTable } from '../database-table.ts';
import { waitForRestart } from '../every-step.ts';
import { heal, killedStatus, until } from '../machines.ts';
import type { Database } from './databases.ts';
import type { Command, Incident } from './incident.ts';
import { choosePrimary } from './partition.ts';
import { serveSavedImages } from './registry.ts';

export type Habits = {
  /** Promotes a held node on the first host if that is offered, instead of waiting for its primary's host. */
  readonly isImpatient?: boolean;
  /** Is shown each output with a verdict on the databases, before the operator acts on it. */
  readonly onVerdict?: (output: string) => Promise<void>;
  /** Stops the operator before a step. */
  readonly stopsBefore?: (step: Step) => boolean;
  /** The hosts whose old machines the operator cannot power on. */
  readonly lostForGood?: readonly string[];
  /** Reactions to more advice. They come before the usual ones. */
  readonly rules?: readonly Rule[];
};

/** The options that the operator adds when an error or the final table suggests them. */
const acceptedOption =
  /--(?:accept-divergence|restore-database|cancel-task|promote) [a-z][\w,-]*\w|--writes-paused|--rebuild [\w-]+=n\d/gu;

/** Runs recover.sh wherever it says, and brings back the hosts that it asks for, until it has finished. Returns all output. */
export async function followAdvice(
  incident: Incident,
  host: string,
  options: string,
  habits: Habits = {},
): Promise<string> {
  let transcript = '';
  const run = async (step: Step): Promise<Command> => {
    const ran = await takeStep(incident, step);
    transcript += ran.output;
    return ran;
  };
  const rules = listRules(incident, habits);
  const { stopsBefore } = habits;
  await operate({ run, rules, maxCommands: 30, stopsBefore }, createRecoverStep(host, options));
  return transcript;
}

export function listRules(incident: Incident, habits: Habits): readonly Rule[] {
  const copyToken = async (manager: string, host: string): Promise<string> => {
    const role = hostOf(incident.cluster, host).mode === 'server' ? 'manager' : 'worker';
    await handOverToken(incident.cluster, manager, host, role);
    return tokenFile;
  };
  const travel: Travel = async ({ step }, { step: { host: here }, output }) =>
    output.includes(`To join the Swarm, ${step.host} needs`)
      ? [addOptions(step, '--swarm-token-file', await copyToken(here, step.host))]
      : [step];
  return [
    repeatAfterPowerCut(incident),
    ...(habits.rules ?? []),
    actOnVerdict(incident, habits),
    choosePrimary(incident),
    ...(habits.isImpatient === true ? [promoteEarly(incident)] : []),
    powerClientsOn(incident, habits),
    serveImages(incident),
    createNextHostRule(travel),
    finishInterruptedJoin,
    typeRemedies(incident),
    createMissingHostRule(({ step }) => [step]),
    createJoinTokenRule(copyToken),
    decideOnBalances,
    approveFirstChoice,
    acceptOption,
    waitForRestart((text) => void incident.record(text)),
    retry(incident),
  ];
}

async function takeStep(incident: Incident, step: Step): Promise<Command> {
  const { cluster, access } = incident;
  const target = hostOf(cluster, step.host);
  if (target.machine.power.pid === null) await access.powerOn([step.host]);
  await heal(target.machine);
  if (step.options.includes('--writes-paused')) await incident.pauseWrites();
  const typed = addOptions(step, ...getAddressOptions(target), '--yes');
  return incident.attempt(step.host, `bash ${formatStep(typed)}`);
}

/** The command has died with its machine. The operator switches that on, and types the command again. */
function repeatAfterPowerCut({ cluster }: Incident): Rule {
  return async ({ step, status }) => {
    if (status !== killedStatus) return undefined;
    const { machine } = hostOf(cluster, step.host);
    await until(
      `the end of the power cut on ${step.host}`,
      60,
      async () => machine.power.pid === null || null,
    );
    return [step];
  };
}

/** Shows a verdict to the oracle, then runs the printed statements. A recovery that needed some is not over. */
function actOnVerdict(incident: Incident, { onVerdict }: Habits): Rule {
  return async (situation) => {
    const { status, output } = situation;
    const statements = findStatements(output, incident.databases);
    if (output.includes('needs your approval')) return undefined; // the verdict follows the answer
    const isVerdict = isFinished(situation) || status === 75 || statements.length > 0;
    if (isVerdict && findTable(output).length > 0) await onVerdict?.(output);
    for (const statement of statements) await runStatement(incident, statement);
    return isFinished(situation) && statements.length === 0 ? 'finished' : undefined;
  };
}

function promoteEarly({ commands }: Incident): Rule {
  return ({ step, output }) => {
    const promotion = /--promote [a-z][\w-]*/u.exec(output)?.[0];
    const isAlone = commands.every(({ host }) => host === step.host);
    if (!isAlone || promotion === undefined || formatStep(step).includes(promotion)) return;
    return [createRecoverStep(step.host, promotion)];
  };
}

/** A client host that returns needs no script, so the advice is only to start it. */
function powerClientsOn({ cluster, access }: Incident, { lostForGood = [] }: Habits): Rule {
  return async ({ step, output }) => {
    const off = cluster.hosts
      .filter(({ mode, machine }) => mode === 'client' && machine.power.pid === null)
      .map(({ id }) => id)
      .filter((id) => !lostForGood.includes(id));
    const error = /ERROR: .*/u.exec(output)?.[0] ?? '';
    const advice = /Power these client hosts on now.*/u.exec(output)?.[0] ?? '';
    if (!off.some((id) => (error + advice).includes(id))) return;
    await access.powerOn(off);
    return error === '' ? undefined : [step];
  };
}

/** A host whose join was interrupted has not yet recorded that it has no old instance. */
const finishInterruptedJoin: Rule = ({ output }) => {
  const host = /Fix: on (\S+), run bash recover\.sh, which sets that data aside/u.exec(output)?.[1];
  return host === undefined ? undefined : [createRecoverStep(host)];
};

function typeRemedies({ type }: Incident): Rule {
  return async ({ step, output }) => {
    // The operator has restarted Docker by now.
    if (output.includes('If that does not help: docker swarm leave --force')) {
      await type(step.host, 'docker swarm leave --force');
      return [step];
    }
    const restarts = [...output.matchAll(/(?:connected to etcd|replicate from it): run "(.*?)"/gu)];
    for (const [, restart = ''] of restarts) await type(step.host, restart);
    return restarts.length > 0 ? [step] : undefined;
  };
}

function serveImages({ cluster, directory, record }: Incident): Rule {
  return async ({ step, output }) => {
    const hosts = /Fix: on (.*), serve the saved images/u.exec(output)?.[1];
    if (hosts === undefined) return;
    await record(`The operator serves the saved images on ${hosts}.`);
    for (const id of hosts.split(', ')) {
      const { machine } = hostOf(cluster, id);
      await serveSavedImages(machine, directory);
    }
    return [step];
  };
}

/** The owner takes the balances of the node for which no missed commit is on record. */
const decideOnBalances: Rule = ({ step, output }) => {
  const complete = /commit is on record for (n\d)/u.exec(output)?.[1];
  const questions = output.match(/Undecided: .*\n(?:\S+ {6}.*\n)*/gu) ?? [];
  const balances = questions.findLast((text) => text.includes('delta-apply')) ?? '';
  const id = new RegExp(`--approve (\\w+) +${complete} is right`, 'u').exec(balances)?.[1];
  return id === undefined || step.options.includes(id)
    ? undefined
    : [addOptions(step, '--approve', id)];
};

const approveFirstChoice: Rule = ({ step, output }) => {
  const id = [...output.matchAll(/again with --approve (\w+)/gu)].at(-1)?.[1];
  return id === undefined || step.options.includes(id)
    ? undefined
    : [addOptions(step, '--approve', id)];
};

const acceptOption: Rule = ({ step, output }) => {
  const remedies = [
    ...(output.match(/(?:Fix: |has not been repaired).*/gu) ?? []),
    ...findTable(output),
  ].join('\n');
  // Rebuilding is offered before accepting the loss.
  const option = remedies.match(acceptedOption)?.find((one) => !formatStep(step).includes(one));
  return option === undefined ? undefined : [addOptions(step, ...option.split(' '))];
};

function retry({ databases }: Incident): Rule {
  return ({ step, status, output, retries }) => {
    if (findStatements(output, databases).length > 0) return [step];
    if (output.includes('run this script again to keep waiting')) return 'retry';
    const factor = /again with --wait-factor (\d+)/u.exec(output)?.[1];
    if (factor !== undefined && Number(factor) <= 16)
      return [setOption(step, '--wait-factor', factor)];
    const isTemporary = status === 75 || output.includes('run this script again to retry');
    return isTemporary && retries < 2 ? 'retry' : undefined;
  };
}

type Statement = { readonly database: Database; readonly node: string; readonly sql: string };

/** Finds each `run on NODE: SQL;`. It is about the database that the output has named last. */
function findStatements(output: string, databases: readonly Database[]): readonly Statement[] {
  return [...output.matchAll(/run on (\S+): (.*?;)(?=; |$)/gmu)].flatMap(
    ({ index, 1: node = '', 2: sql = '' }) => {
      const words = output.slice(0, index).split(/\s+/u);
      const id = words.findLast((word) => databases.some((one) => one.id === word));
      const database = databases.find((one) => one.id === id);
      return database === undefined ? [] : [{ database, node, sql }];
    },
  );
}

async function runStatement({ access, record }: Incident, statement: Statement): Promise<void> {
  const { database, sql } = statement;
  for (const node of database.nodes.filter(({ name }) => name === statement.node)) {
    for (const host of node.host_ids) {
      const instance = { databaseId: database.id, node, host };
      const isReplica = await access
        .queryLocally(instance, 'SELECT pg_is_in_recovery()')
        .catch(() => null);
      if (isReplica !== 'f\n') continue;
      await record(`${database.id}/${node.name}=# ${sql}`);
      await access.queryLocally(instance, sql);
      return;
    }
  }
  throw new Error(`${database.id} has no primary of ${statement.node} to run this on: ${sql}`);
}
