// Compiles a bundle, copies it to the machines, and runs its scripts one by one, as the runbook lists them.
// recover-command.ts uses recover.sh instead.

import { appendFile, mkdir, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { $ } from 'zx';
import type { Plan, Role } from '../../compiler/plan/ir.ts';
import { jobs } from '../../compiler/plan/jobs.ts';
import { formatCommand, getFirstRecoveryHost, listCommands } from '../../compiler/plan/steps.ts';
import { type Cluster, type Host, hostOf, restartDocker, serversOf } from './cluster.ts';
import { attempt, begin, copyIn, rootOf, run } from './machines.ts';

/** What an inventory says about a host at the incident. */
export type HostState = 'alive' | 'returning' | 'replaced' | 'gone' | 'lost';

/** One way to run a script of the bundle. */
export type Script = {
  /** The script's path, followed by the options that name the hosts involved. */
  readonly path: string;
  readonly role: Role;
  /** The host it runs on. */
  readonly host: string;
  /** The host that it acts on. */
  readonly subject: string;
  readonly when: 'always' | 'if-needed' | 'before' | 'undo';
};

/** A compiled bundle: its directory, and the scripts of a recovery on one server in execution order. */
export type Bundle = {
  readonly directory: string;
  readonly scripts: readonly Script[];
};

/** One run of one script, as the operator saw it. */
export type ScriptRun = {
  readonly path: string;
  readonly host: string;
  readonly options: readonly string[];
  readonly status: number;
  readonly output: string;
  readonly began: number;
  readonly seconds: number;
};

/** The operator: holds the bundle, remembers where they are logged in. */
export type Operator = {
  /** The scenario's name, for transcripts. */
  readonly label: string;
  readonly cluster: Cluster;
  readonly bundle: Bundle;
  /** The bundle's directory on each machine. */
  readonly carried: string;
  /** An optional wrapper for the scripts, such as a command that hides tools from them. */
  readonly shell: readonly string[];
  readonly runs: ScriptRun[];
  /** Every command typed, including dry runs, refusals and reruns. */
  readonly history: ScriptRun[];
  /** Logins so far: a login is a change of machine. */
  readonly visits: string[];
};

const project = fileURLToPath(new URL('../../', import.meta.url));
const usualPlace = '/root/recovery';
export const transcripts = join(project, '.cache/lab/runs');

/** The inventory of a cluster, as its owner would have written it down. */
export function inventoryOf(
  cluster: Cluster,
  states: Readonly<Record<string, HostState>>,
  recovery: Readonly<Record<string, unknown>>,
  stackFile: string | null = null,
): Readonly<Record<string, unknown>> {
  return {
    cluster: 'lab',
    notes: 'A cluster of the lab.',
    swarm: { stack: 'control-plane', ...(stackFile === null ? {} : { stackFile }) },
    hosts: cluster.hosts.map((host) => ({
      id: host.id,
      addresses: host.addresses,
      mode: host.mode,
      dataDirectory: host.dataDirectory,
      ports: host.ports,
      ...(states[host.id] === undefined ? {} : { state: states[host.id] }),
    })),
    recovery: { tools: { directory: '/opt/etcd' }, ...recovery },
  };
}

/**
 * Compiles an inventory with the built compiler.
 *
 * @param candidate the recovery host, if the bundle can recover on any server.
 */
export async function compileBundle(
  cluster: Cluster,
  inventory: unknown,
  name = 'bundle',
  candidate: string | null = null,
  options: readonly string[] = [],
): Promise<Bundle> {
  const folder = join(cluster.network.state.directory, 'bundles');
  await mkdir(folder, { recursive: true });
  const file = join(folder, `${name}.json`);
  await writeFile(file, JSON.stringify(inventory, null, 2));
  const goal = join(folder, name);
  const cli = process.env.PLAN_LAB_COMPILER ?? join(project, 'dist/cli.js');
  // The test suite already lints the templates.
  const answer = await $({
    nothrow: true,
    quiet: true,
  })`${process.execPath} ${cli} compile ${file} --out ${goal} --no-lint ${options}`;
  if (answer.exitCode !== 0) throw new Error(`compile failed: ${answer.stdout}${answer.stderr}`);
  return readBundle(goal, candidate);
}

/** Compiles a bundle that declares no losses. All of it is copied to the hosts; host-1 will recover. */
export async function compileHealthyBundle(
  cluster: Cluster,
  settings: { readonly name?: string; readonly stackFile?: string; readonly before?: unknown } = {},
): Promise<Bundle> {
  const { name = 'lab', stackFile, before } = settings;
  const inventory = { ...inventoryOf(cluster, {}, {}, stackFile), cluster: name, before };
  const tools = process.env.PLAN_LAB_TOOLS;
  const options = tools === undefined ? [] : ['--tools', tools];
  return compileBundle(cluster, inventory, name, 'host-1', options);
}

async function readBundle(directory: string, candidate: string | null): Promise<Bundle> {
  const plan = JSON.parse(await readFile(join(directory, 'plan.json'), 'utf8')) as Plan;
  const recoveryHost = candidate ?? getFirstRecoveryHost(plan);
  const steps = listCommands(plan, recoveryHost).map(
    (command): Script => ({ ...command, path: formatCommand(command), subject: command.target }),
  );
  const hosts = [...new Set([recoveryHost, ...plan.quorum.servers])];
  const others = (['snapshot', 'rehearse', 'install-timer', 'undo'] as const).flatMap((role) =>
    hosts.map((host): Script => {
      const path = `${jobs[role].file} --host ${host}`;
      return { path, role, host, subject: host, when: role === 'undo' ? 'undo' : 'before' };
    }),
  );
  return { directory, scripts: [...steps, ...others] };
}

/** Copies the bundle to every existing machine, and returns the operator. */
export async function sendOperator(
  cluster: Cluster,
  bundle: Bundle,
  label: string,
  carried = usualPlace,
): Promise<Operator> {
  for (const host of cluster.hosts) await carry(bundle, host, carried);
  return newOperator(cluster, bundle, label, carried);
}

/** Returns an operator for a bundle that is already on every machine. */
export async function newOperator(
  cluster: Cluster,
  bundle: Bundle,
  label: string,
  carried: string,
  shell: readonly string[] = [],
): Promise<Operator> {
  await rm(join(transcripts, label), { recursive: true, force: true });
  await mkdir(join(transcripts, label), { recursive: true });
  return {
    label,
    cluster,
    bundle,
    carried,
    shell,
    runs: [],
    history: [],
    visits: [],
  };
}

/** Copies the bundle onto a machine's disk; a replaced machine needs it again. */
export async function carry(
  bundle: Bundle,
  host: Host,
  carried: string = usualPlace,
): Promise<void> {
  await copyIn(host.machine, bundle.directory, carried);
}

/**
 * Runs a script on its host.
 *
 * @param options `--apply` and any other options from the runbook.
 * @param wanted the acceptable exit statuses.
 * @throws with the machine and the last lines that the script printed.
 */
export async function runScript(
  operator: Operator,
  path: string,
  options: readonly string[],
  wanted: readonly number[] = [0],
): Promise<ScriptRun> {
  const script = scriptAt(operator.bundle, path);
  const host = hostOf(operator.cluster, script.host);
  const [file = '', ...hosts] = path.split(' ');
  const excuses = excuseRecordOnlyDatabases(operator.cluster, [script.role]);
  // With --verbose, the output lists every change: see changesOf.
  const ran = {
    ...(await runOnHost(operator, host, file, [...hosts, ...options, ...excuses, '--verbose'])),
    path,
  };
  operator.runs.push(ran);
  if (!wanted.includes(ran.status)) throw new Error(describeFailure(ran));
  return ran;
}

/** The options that scripts of these roles advise for a database that they cannot query. */
export function excuseRecordOnlyDatabases(
  { recordOnlyDatabases, hosts }: Cluster,
  roles: readonly Script['role'][],
): readonly string[] {
  const databases = [...recordOnlyDatabases].join();
  if (databases === '') return [];
  // Such a database has at most one node on each host.
  const nodes = [...recordOnlyDatabases].flatMap((id) => hosts.map((_, at) => `${id}=n${at + 1}`));
  return [
    ...(roles.includes('remove') ? ['--accept-divergence', databases] : []),
    ...(roles.includes('re-add') ? ['--open-node', nodes.join()] : []),
    ...(roles.includes('verify') ? ['--skip-verification', databases] : []),
  ];
}

/** Logs in to a host, runs a file of the bundle, and saves the transcript. */
export async function runOnHost(
  operator: Operator,
  host: Host,
  path: string,
  options: readonly string[],
): Promise<ScriptRun> {
  const began = Date.now();
  const argv = [...operator.shell, 'bash', join(operator.carried, path), ...options];
  const { status, stdout, stderr, seconds } = await attempt(host.machine, argv, {
    ownSession: true,
  });
  const ran = { path, host: host.id, options, status, output: stdout + stderr, began, seconds };
  await recordRun(operator, ran);
  return ran;
}

/** Adds a command to the operator's logins, history and transcript. */
export async function recordRun(operator: Operator, ran: ScriptRun): Promise<void> {
  const { host, path, options, output, status, seconds } = ran;
  if (operator.visits.at(-1) !== host) operator.visits.push(host);
  operator.history.push(ran);
  const prompt = `${host}# bash ${path} ${options.join(' ')}`;
  const text = `${prompt}\n${output}[exit status ${status}, ${seconds} s]\n\n`;
  await appendFile(join(transcripts, operator.label, 'transcript.txt'), text);
}

/** Records each script that a run of recover.sh has applied, according to what it has added to the log. */
export function recordAppliedScripts(operator: Operator, ran: ScriptRun, log: string): void {
  for (const { path, role, host, subject } of operator.bundle.scripts) {
    const name = `${role}${subject === host ? '' : `:${subject}`}@${host}`;
    if (log.includes(`  ${name}:  {"event":"start"`)) operator.runs.push({ ...ran, path });
  }
}

/** Reads the scripts' log from a host's disk. It is empty until a script has been applied. */
export const readRecoveryLog = ({ machine, dataDirectory }: Host): Promise<string> =>
  readFile(join(rootOf(machine), dataDirectory, 'plan-recovery/log'), 'utf8').catch(() => '');

/**
 * Runs a script with `--apply` until its log shows a line, which its next command follows within
 * milliseconds.
 *
 * @returns the script, still running, for the caller to interrupt.
 * @throws if the script ends before that.
 */
export async function runUntil(
  operator: Operator,
  path: string,
  options: readonly string[],
  line: RegExp,
  deadline = Date.now() + 240_000,
): Promise<ReturnType<typeof begin>> {
  const host = hostOf(operator.cluster, scriptAt(operator.bundle, path).host);
  const seen = (await readRecoveryLog(host)).length;
  const command = join(operator.carried, path).split(' ');
  const argv = [...operator.shell, 'bash', ...command, '--apply', ...options];
  const script = begin(host.machine, argv, { ownSession: true });
  let over = false;
  void script.done.then(() => {
    over = true;
  });
  while (!line.test((await readRecoveryLog(host)).slice(seen))) {
    if (over) {
      const { status, stdout, stderr } = await script.done;
      const isStarting =
        status === 75 && (stdout + stderr).includes('if it has just started, wait');
      if (isStarting && Date.now() < deadline) {
        await sleep(5000);
        return runUntil(operator, path, options, line, deadline);
      }
      throw new Error(`${path} ended with status ${status} before ${line}:\n${stdout}${stderr}`);
    }
    if (Date.now() > deadline) throw new Error(`${path}: no ${line} within 240 s`);
    await sleep(3);
  }
  return script;
}

export function scriptAt(bundle: Bundle, path: string): Script {
  const script = bundle.scripts.find((one) => `${one.path} `.startsWith(`${path} `));
  if (script === undefined) throw new Error(`no script ${path} in this bundle`);
  return script;
}

/** The first script of a role, on the given host if one is named. */
export function scriptOf(bundle: Bundle, role: Script['role'], host?: string): Script {
  const script = bundle.scripts.find(
    (one) => one.role === role && (host === undefined || one.host === host),
  );
  if (script === undefined) throw new Error(`no script of role ${role} on ${host ?? 'any host'}`);
  return script;
}

/** The host that the cluster is recovered on. */
export const recoveryHostOf = ({ cluster, bundle }: Operator): Host =>
  hostOf(cluster, scriptOf(bundle, 'prepare').host);

/** The host on which a script asks for a Docker restart: its own or, in phase 8, another. */
export function dockerToRestart({
  host,
  output,
}: Pick<ScriptRun, 'host' | 'output'>): string | undefined {
  const advice = /Fix: (?:on (\S+): )?systemctl restart docker/u.exec(output);
  return advice === null ? undefined : (advice[1] ?? host);
}

/** The commands that a run logged as changes. */
export const changesOf = ({ output }: Pick<ScriptRun, 'output'>): readonly string[] =>
  output.split('\n').filter((line) => / {2}run: /.test(line));

export const describeFailure = (ran: ScriptRun): string =>
  [
    `${ran.path} ${ran.options.join(' ')} on ${ran.host} ended with status ${ran.status}`,
    ...ran.output.trimEnd().split('\n').slice(-60),
  ].join('\n');

/** How a scenario departs from simply running every expected script. */
export type Story = {
  /** Which scripts the operator runs; those that are always run, unless said otherwise. */
  readonly chosen?: (script: Script) => boolean;
  /** Hosts without power that get it back before a script runs on one of them; all, unless said otherwise. */
  readonly returning?: readonly string[];
  /** Hosts that are replaced by a new machine when the operator is first sent there. */
  readonly replaced?: readonly string[];
  /** Hosts that never return. */
  readonly gone?: readonly string[];
  /** Called before a script's first run. */
  readonly before?: (script: Script, operator: Operator) => Promise<void>;
  readonly after?: (script: Script) => Promise<void>;
  /** Options beyond `--apply` for one script. */
  readonly options?: (script: Script) => readonly string[];
  /** Dry-run each script first, and verify that this changes nothing. */
  readonly dryRun?: boolean;
  /** Scripts that are expected to refuse (78). */
  readonly refused?: (script: Script) => boolean;
  /** The operator stops after this script. */
  readonly last?: (script: Script) => boolean;
  /** The operator types `bash recover.sh` and nothing else, and logs in where it says. */
  readonly recover?: boolean;
  /** The scenario has an operator of its own, who also powers the hosts on. */
  readonly follow?: (operator: Operator) => Promise<void>;
};

export const isExpected = ({ when }: Script): boolean => when === 'always';

/** Runs the bundle's scripts in their order. */
export async function followPlan(operator: Operator, story: Story = {}): Promise<void> {
  for (const script of operator.bundle.scripts.filter(story.chosen ?? isExpected)) {
    await story.before?.(script, operator);
    const options = [...fencing(operator, script), ...(story.options?.(script) ?? [])];
    if (story.dryRun === true) await verifyDryRun(operator, script.path, options);
    if (story.refused?.(script) === true) {
      await runScript(operator, script.path, ['--apply', ...options], [78]);
    } else {
      await applyScript(operator, script.path, options);
    }
    await story.after?.(script);
    if (story.last?.(script) === true) return;
  }
}

export async function restartDockerIfAdvised(
  { cluster }: Operator,
  ran: Pick<ScriptRun, 'host' | 'output'>,
): Promise<void> {
  const id = dockerToRestart(ran);
  if (id !== undefined) await restartDocker(cluster, hostOf(cluster, id));
}

/**
 * Runs one script with `--apply`. Exit status 75 means "run me again", so the operator does, and restarts
 * Docker before if the script says so.
 */
export async function applyScript(
  operator: Operator,
  path: string,
  options: readonly string[] = [],
): Promise<ScriptRun> {
  for (let round = 1; round <= 2; round += 1) {
    const ran = await runScript(operator, path, ['--apply', ...options], [0, 75]);
    if (ran.status === 0) return ran;
    await restartDockerIfAdvised(operator, ran);
  }
  return runScript(operator, path, ['--apply', ...options]);
}

/**
 * In phase 1 the operator confirms each server host whose power is known to be off, and those that are
 * `stopped` otherwise.
 */
export function fencing(
  operator: Operator,
  script: Script,
  stopped: readonly string[] = [],
): readonly string[] {
  if (script.role !== 'prepare') return [];
  const off = serversOf(operator.cluster)
    .filter(({ id, machine }) => machine.power.pid === null || stopped.includes(id))
    .filter(({ id }) => id !== script.host);
  return off.length === 0
    ? []
    : ['--fenced', off.map((host) => host.id).join(','), '--no-partition'];
}

async function verifyDryRun(
  operator: Operator,
  path: string,
  options: readonly string[],
): Promise<void> {
  const host = hostOf(operator.cluster, scriptAt(operator.bundle, path).host);
  const before = await listing(host);
  await runScript(operator, path, options, [0, 3]);
  // Dry runs are not counted.
  operator.runs.pop();
  const after = await listing(host);
  if (before !== after) throw new Error(`the dry run of ${path} changed ${host.id}:\n${after}`);
}

/** Names, sizes and modes in the data directory; sizes of living databases may change. */
async function listing(host: Host): Promise<string> {
  const format = '%m %u %g %y %P\n';
  const files = await run(host.machine, ['find', host.dataDirectory, '-printf', format]);
  const lines = files.stdout.split('\n').filter((line) => !/member\/(wal|snap)\//.test(line));
  return lines.sort().join('\n');
}

/** How often the operator had to change machines. */
export const logIns = (operator: Operator): number => operator.visits.length;
