// An operator who types only what recover.sh has printed.

import { getAddressOptions, handOverToken, hostOf, tokenFile } from '../cluster.ts';
import { findTable } from '../database-table.ts';
import { heal } from '../machines.ts';
import { returnHosts } from '../stage.ts';
import { clientEnvironment, type Database, runInInstance } from './databases.ts';
import type { Command, Incident } from './incident.ts';

type Step = { readonly host: string; readonly command: string };

export type Habits = {
  /** Promotes a held node on the first host if that is offered, instead of waiting for its primary's host. */
  readonly isImpatient?: boolean;
  /** Is shown each output with a verdict on the databases, before the operator acts on it. */
  readonly onVerdict?: (output: string) => Promise<void>;
  /** Stops the operator before a step. */
  readonly stopsBefore?: (step: Step) => boolean;
};

const maxSteps = 20;
const maxRepeats = 2;

/** The options that the operator adds when an error or the final table suggests them. */
const acceptedOption =
  /--(?:accept-divergence|restore-database|release|promote) [a-z][\w,-]*\w|--writes-paused|--rebuild [\w-]+=n\d/gu;

/** Runs recover.sh wherever it says, and brings back the hosts that it asks for, until it has finished. Returns all output. */
export async function followAdvice(
  incident: Incident,
  host: string,
  options: string,
  habits: Habits = {},
): Promise<string> {
  let step: Step = { host, command: `bash recover.sh ${options}`.trim() };
  let [transcript, repeats] = ['', 0];
  for (let count = 0; count < maxSteps; count++) {
    if (habits.stopsBefore?.(step) === true) return transcript;
    const ran = await takeStep(incident, step);
    transcript += ran.output;
    const isFinished = ran.output.includes('The recovery is finished');
    const table = findTable(ran.output);
    const statements = findStatements(ran.output, incident.databases);
    if (table.length > 0 && (isFinished || ran.status === 75 || statements.length > 0)) {
      await habits.onVerdict?.(ran.output);
    }
    for (const statement of statements) await runStatement(incident, statement);
    if (isFinished && statements.length === 0) return transcript;

    const next = await readAdvice(incident, step, ran, habits);
    repeats = next === null && statements.length === 0 ? repeats + 1 : 0;
    const isRetryAdvised = ran.output.includes('run this script again to retry');
    const isWorthRepeating = ran.status === 75 || isRetryAdvised || statements.length > 0;
    const isWaiting = ran.output.includes('run this script again to keep waiting');
    if (next === null && !isWaiting && (!isWorthRepeating || repeats > maxRepeats)) {
      throw new Error(`no advice that helps in:\n${ran.output.split('\n').slice(-25).join('\n')}`);
    }
    step = next ?? step;
  }
  throw new Error(`the advice has not led to an end in ${maxSteps} commands`);
}

async function takeStep(incident: Incident, { host, command }: Step): Promise<Command> {
  const { stage, cluster } = incident;
  const target = hostOf(cluster, host);
  if (target.machine.power.pid === null) await returnHosts(stage, cluster, [host]);
  await heal(target.machine);
  if (command.includes('--writes-paused')) await incident.pauseWrites();
  return incident.attempt(host, [command, ...getAddressOptions(target), '--yes'].join(' '));
}

/** Returns null if the output suggests nothing but the same command. */
async function readAdvice(
  { cluster, commands, type }: Incident,
  step: Step,
  { output }: Command,
  { isImpatient = false }: Habits,
): Promise<Step | null> {
  const promotion = /--promote [a-z][\w-]*/u.exec(output)?.[0];
  const isAlone = commands.every(({ host }) => host === step.host);
  if (isImpatient && isAlone && promotion !== undefined && !step.command.includes(promotion)) {
    return { ...step, command: `bash recover.sh ${promotion}` };
  }
  const [, host, command] = /Log in to (\S+) .* and run: (.*)\n$/u.exec(output) ?? [];
  if (host !== undefined && command !== undefined) {
    if (!output.includes(`To join the Swarm, ${host} needs`)) return { host, command };
    await handOverToken(cluster, step.host, host, 'manager');
    return { host, command: `${command} --swarm-token-file ${tokenFile}` };
  }

  // The operator has restarted Docker by now.
  if (output.includes('If that does not help: docker swarm leave --force')) {
    await type(step.host, 'docker swarm leave --force');
    return step;
  }

  const restarts = [...output.matchAll(/is not connected to etcd: run "(.*?)"/gu)];
  for (const [, restart = ''] of restarts) await type(step.host, restart);
  if (restarts.length > 0) return step;

  const absent = /ERROR: (\S+) has not rejoined/u.exec(output)?.[1];
  if (absent !== undefined) return { host: absent, command: 'bash recover.sh' };

  const manager = /Fix: on (\S+), run: docker swarm join-token/u.exec(output)?.[1];
  if (manager !== undefined && !step.command.includes(tokenFile)) {
    await handOverToken(cluster, manager, step.host, 'manager');
    return { ...step, command: `${step.command} --swarm-token-file ${tokenFile}` };
  }
  const remedies = [...(output.match(/Fix: .*/gu) ?? []), ...findTable(output)].join('\n');
  // Rebuilding is offered before accepting the loss.
  const option = remedies.match(acceptedOption)?.find((one) => !step.command.includes(one));
  return option === undefined ? null : { ...step, command: `${step.command} ${option}` };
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

/** Runs it inside the primary's container, as the manual says, because a closed node admits nobody from outside. */
async function runStatement({ cluster, record }: Incident, statement: Statement): Promise<void> {
  const { database, node, sql } = statement;
  const psql = ['psql', '-XAt', '-U', 'pgedge', clientEnvironment.PGDATABASE, '--command'];
  for (const host of database.nodes.find(({ name }) => name === node)?.host_ids ?? []) {
    const instance = { databaseId: database.id, node, host };
    const isReplica = await runInInstance(cluster, instance, [
      ...psql,
      'SELECT pg_is_in_recovery()',
    ]).catch(() => null);
    if (isReplica !== 'f\n') continue;
    await record(`${database.id}/${node}=# ${sql}`);
    await runInInstance(cluster, instance, [...psql, sql]);
    return;
  }
  throw new Error(`${database.id} has no primary of ${node} to run this on: ${sql}`);
}
