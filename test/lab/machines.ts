// A lab machine: Linux namespaces, a disk, and its own dockerd.

import { type ChildProcess, spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { closeSync, openSync } from 'node:fs';
import { mkdir, readFile, readlink, rename, symlink, writeFile } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { $ } from 'zx';
import { findShellError } from '../../compiler/drill/shell-errors.ts';
import {
  type CutKind,
  createDisk,
  probeCutKind,
  remountDisk,
  removeDisks,
  stopDisk,
  syncDisk,
} from './disks.ts';
import type { Engine } from './engine/build.ts';
import { forgetNamespaces, recordProcess, type State, saveState, startOf } from './state.ts';

/** The network between the machines: a bridge in an isolated network namespace. */
export type Network = {
  readonly state: State;
  /** The process that holds the bridge's namespace open. */
  readonly pid: number;
  /** First three numbers of every address, as `10.99.0`. */
  readonly prefix: string;
  /** Directory of etcd, etcdctl and etcdutl; every machine sees it as /opt/etcd. */
  readonly tools: string;
  readonly engine: Engine;
  /** What every new disk gets, by path. */
  readonly files?: Record<string, string>;
  /** Machines outlive this process, for people who want to look around. */
  readonly keep: boolean;
  readonly cutKind: CutKind;
};

type MachineOptions = {
  /** Addresses in other /24 networks on the same bridge. */
  readonly extraAddresses?: readonly string[];
};

/** One computer of the lab. Its disk survives a power cut, everything else does not. */
export type Machine = MachineOptions & {
  readonly name: string;
  address: string;
  /** Set once the machine has moved. */
  formerAddress?: string;
  readonly network: Network;
  /** Control Plane 0.6 asks the kernel for its address by way of a default route. */
  readonly defaultRoute: boolean;
  readonly power: { pid: number | null; boots: number; disks: number; cuts: number };
};

/** The result of a command on a machine. */
export type Ran = {
  readonly status: number;
  readonly stdout: string;
  readonly stderr: string;
  readonly seconds: number;
};

export type RunOptions = {
  readonly stdin?: string;
  /** Is shown the last line of output, and returns what to type if that is a question. */
  readonly answer?: (line: string) => string | undefined;
  /** Is shown the output as it arrives. */
  readonly onOutput?: (text: string) => void;
  /** Added to a bare PATH, HOME and LANG. */
  readonly env?: Readonly<Record<string, string>>;
  /** Seconds until the command and all it started are killed; status is then 124. */
  readonly timeout?: number;
  /** Starts a session, as a login does. Linux shares the CPU by session, so probes cannot starve it. */
  readonly ownSession?: boolean;
};

const here = fileURLToPath(new URL('.', import.meta.url));

/** A folder that every machine mounts, like an NFS share. It outlives them all. */
export const sharedFolder = '/mnt/shared';

/** Where this computer keeps that folder. */
export const sharedFolderOf = ({ state }: Network): string =>
  join(state.directory, 'machines/shared');

/** The status of a command that was killed, as a power cut does. */
export const killedStatus = 137;

/** The PATH on every machine. */
const bareEnvironment = {
  PATH: '/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin',
  HOME: '/root',
  LANG: 'C.UTF-8',
} as const;

/** The parts of this computer's /etc that a machine needs. Secrets and Docker's settings stay out. */
const sharedSettings = [
  'alternatives',
  'ethertypes',
  'group',
  'host.conf',
  'ld.so.cache',
  'ld.so.conf',
  'ld.so.conf.d',
  'localtime',
  'nsswitch.conf',
  'os-release',
  'passwd',
  'profile',
  'protocols',
  'services',
  'ssl',
] as const;

/** Starts the network. Its address `.254` is the operator's workstation, see {@link outside}. */
export async function createNetwork(
  state: State,
  tools: string,
  engine: Engine,
  keep: boolean,
  prefix = '10.99.0',
): Promise<Network> {
  const script = [
    'ip link set lo up',
    // Without an address of its own, a bridge borrows that of a port, and changes it when that machine is lost.
    'ip link add lab0 address 02:00:00:00:00:fe type bridge',
    `ip address add ${prefix}.254/24 dev lab0`,
    'ip link set lab0 up',
    'exec sleep infinity',
  ];
  const holder = launch(['unshare', '--net', 'bash', '-ec', script.join('\n')], keep, 'ignore');
  const pid = await recordLaunch(state, holder);
  const cutKind = await probeCutKind(state.directory);
  const network = { state, pid, prefix, tools, engine, keep, cutKind };
  await until('the bridge of the lab', 10, async () => {
    const seen = await outside(network, ['ip', '-br', 'link', 'show', 'lab0']);
    return seen.status === 0 && seen.stdout.includes('lab0') ? true : null;
  });
  await recordNamespaces(state, pid);
  return network;
}

/** Makes a machine with an empty disk; it is off. */
export async function createMachine(
  network: Network,
  name: string,
  number: number,
  defaultRoute: boolean,
  options: MachineOptions = {},
): Promise<Machine> {
  const machine: Machine = {
    ...options,
    name,
    address: `${network.prefix}.${number}`,
    network,
    defaultRoute,
    power: { pid: null, boots: 0, disks: 0, cuts: 0 },
  };
  await makeDisk(machine);
  return machine;
}

const diskOf = (machine: Machine): string =>
  join(machine.network.state.directory, 'machines', machine.name);

/** The folder that holds a machine's root file system. */
export const rootOf = (machine: Machine): string => join(diskOf(machine), 'root');

/** It is not on the machine's disk, so a power cut loses none of it. */
const consoleOf = (machine: Machine): string => `${diskOf(machine)}.console.log`;

const losesWrites = ({ network }: Machine): boolean =>
  network.cutKind === 'cuts lose unsynced writes';

/**
 * Ends a part of the set-up. The lab cuts the power seconds after it has installed something that
 * would have been on a real disk for weeks. During a recovery, this would hide a missing fsync.
 */
export async function settleDisks(machines: readonly Machine[]): Promise<void> {
  await Promise.all(machines.filter(losesWrites).map((machine) => syncDisk(diskOf(machine))));
}

export const cgroupOf = (machine: Machine): string => {
  const { owner, directory } = machine.network.state;
  return `plan-lab-${owner.pid}-${basename(directory)}-${machine.name}`;
};

async function makeDisk(machine: Machine): Promise<void> {
  if (losesWrites(machine)) await createDisk(diskOf(machine));
  const root = rootOf(machine);
  const folders = ['dev', 'etc', 'home', 'mnt', 'opt/etcd', 'proc', 'root', 'run', 'srv', 'sys'];
  const more = ['opt/engine', 'tmp', 'usr', 'var/lib/docker', 'var/log', 'var/tmp', '.outer'];
  for (const folder of [...folders, ...more]) await mkdir(join(root, folder), { recursive: true });
  for (const link of ['bin', 'lib', 'lib64', 'sbin'])
    await symlink(`usr/${link}`, join(root, link));
  await symlink('/run', join(root, 'var/run'));
  await $({
    quiet: true,
    nothrow: true,
  })`cp -a ${sharedSettings.map((n) => `/etc/${n}`)} ${join(root, 'etc')}`;
  const texts = {
    hostname: `${machine.name}\n`,
    hosts: `127.0.0.1 localhost\n${machine.address} ${machine.name}\n`,
    'resolv.conf': '',
    'machine-id': `${randomBytes(16).toString('hex')}\n`,
  };
  for (const [name, text] of Object.entries(texts)) await writeFile(join(root, 'etc', name), text);
  for (const [path, text] of Object.entries(machine.network.files ?? {})) {
    await mkdir(dirname(join(root, path)), { recursive: true });
    await writeFile(join(root, path), text);
  }
  machine.power.disks += 1;
}

/** Another computer under the same name and address: empty disk, new machine id. It is off. */
export async function replaceMachine(machine: Machine): Promise<void> {
  if (machine.power.pid !== null) throw new Error(`${machine.name} is on: cut its power first`);
  const folder = diskOf(machine);
  if (losesWrites(machine)) await removeDisks(folder);
  else await rename(folder, `${folder}.lost-${machine.power.disks}`);
  await makeDisk(machine);
}

/** Gives a machine that is off another address in the same network: .1 becomes .101. */
export async function moveMachine(machine: Machine): Promise<void> {
  if (machine.power.pid !== null) throw new Error(`${machine.name} is on: cut its power first`);
  machine.formerAddress = machine.address;
  machine.address = machine.address.replace(/\d+$/u, (last) => String(100 + Number(last)));
  const hosts = `127.0.0.1 localhost\n${machine.address} ${machine.name}\n`;
  await writeFile(join(rootOf(machine), 'etc/hosts'), hosts);
}

/** Boots a machine and waits until its dockerd answers. */
export async function powerOn(machine: Machine): Promise<void> {
  if (machine.power.pid !== null) return;
  const { network } = machine;
  const disk = diskOf(machine);
  const gateway = machine.defaultRoute ? `${network.prefix}.253` : 'none';
  const { tools, engine } = network;
  const addresses = [machine.address, ...(machine.extraAddresses ?? [])].map((ip) => `${ip}/24`);
  const fixed = [disk, machine.name, addresses.join(), tools, cgroupOf(machine), gateway];
  const own = [...fixed, engine.directory ?? 'debian', ...engine.options];
  const pid = await startMachine(machine, ['bash', join(here, 'machine-init.sh'), ...own]);
  await until(`dockerd of ${machine.name}`, 60, async () => {
    if ((await startOf(pid)) === null) throw new Error(await readLastLogs(machine));
    // Not `docker info`: on a manager without its Swarm that takes 20 s.
    const answer = await attempt(machine, ['docker', 'version', '--format', '{{.Server.Os}}']);
    return answer.status === 0 ? true : null;
  });
}

/** Starts `init` in new namespaces, connects them to the bridge, and returns its pid. */
export async function startMachine(machine: Machine, init: readonly string[]): Promise<number> {
  const { network, power } = machine;
  const { state } = network;
  const cgroup = cgroupOf(machine);
  if (!state.cgroups.includes(cgroup)) state.cgroups.push(cgroup);
  power.boots += 1;
  await settleDisks([machine]);
  const spaces = ['--net', '--mount', '--uts', '--ipc', '--pid', '--fork', '--kill-child=KILL'];
  const log = openSync(consoleOf(machine), 'a');
  const outer = launch(['unshare', ...spaces, ...init], network.keep, log);
  closeSync(log);
  const outerPid = await recordLaunch(state, outer);
  const pid = await until(`the first process of ${machine.name}`, 10, () => onlyChild(outerPid));
  await recordProcess(state, pid);
  power.pid = pid;
  noteMachine(machine, pid);
  const port = portOf(machine);
  const cable = ['link', 'add', port, 'netns', String(network.pid), 'type', 'veth'];
  await $({ quiet: true })`ip ${cable} peer name eth0 netns ${pid}`;
  const plug = `ip link set ${port} master lab0 && ip link set ${port} up`;
  // The port vanishes with a machine that dies while it boots.
  await must(outside(network, ['sh', '-c', plug])).catch(async (error: unknown) => {
    throw (await startOf(pid)) === null ? new Error(await readLastLogs(machine)) : error;
  });
  await recordNamespaces(state, pid);
  return pid;
}

function noteMachine(machine: Machine, pid: number | null): void {
  const { state } = machine.network;
  const others = state.machines.filter((one) => one.name !== machine.name);
  const now = pid === null ? others : [...others, { name: machine.name, pid }];
  state.machines.splice(0, state.machines.length, ...now);
  saveState(state);
}

async function readLastLogs(machine: Machine): Promise<string> {
  const texts = [`${machine.name} died while booting`];
  for (const path of [consoleOf(machine), join(rootOf(machine), 'var/log/dockerd.log')]) {
    const text = await readFile(path, 'utf8').catch(() => '');
    texts.push(text.slice(-1500));
  }
  return texts.join('\n');
}

/** A new port for each boot, because the kernel releases the old one slowly. */
export const portOf = (machine: Machine): string =>
  `p${machine.address.split(/[.:]/u).at(-1)}b${machine.power.boots}`;

/**
 * Cuts the power. The network goes first, because a machine without power sends no packets:
 * its peers see silence rather than closed connections. The disk keeps what has been synced.
 */
export async function powerCut(machine: Machine): Promise<void> {
  if (machine.power.pid === null) return;
  machine.power.cuts += 1;
  await partition(machine);
  // The disk stops before the processes do, because the end of a container syncs its file system.
  if (losesWrites(machine)) await stopDisk(diskOf(machine));
  await killMachine(machine);
  if (losesWrites(machine)) await remountDisk(diskOf(machine));
  // Only now may whoever waits for the end of the cut boot the machine.
  machine.power.pid = null;
}

/** Ends every process of a machine, but loses none of their writes. */
export async function halt(machine: Machine): Promise<void> {
  if (machine.power.pid === null) return;
  await partition(machine);
  await killMachine(machine);
  machine.power.pid = null;
}

async function killMachine(machine: Machine): Promise<void> {
  const { pid } = machine.power;
  if (pid === null) return;
  const own = await namespacesOf(pid);
  process.kill(pid, 'SIGKILL');
  await until(`the end of ${machine.name}`, 20, async () =>
    (await startOf(pid)) === null ? true : null,
  );
  noteMachine(machine, null);
  await forgetNamespaces(machine.network.state, own);
  // The port is a leftover of the network; deleting it also frees the dead machine's addresses.
  await outside(machine.network, ['ip', 'link', 'delete', portOf(machine)]);
}

/** Unplugs the network cable. The machine continues to run. */
export async function partition(machine: Machine): Promise<void> {
  await must(outside(machine.network, ['ip', 'link', 'set', portOf(machine), 'down']));
}

/** Plugs the network cable in again. */
export async function heal(machine: Machine): Promise<void> {
  await must(outside(machine.network, ['ip', 'link', 'set', portOf(machine), 'up']));
}

/** Runs a command on a machine as root, in its home directory; never throws for its status. */
export function attempt(
  machine: Machine,
  argv: readonly string[],
  options: RunOptions = {},
): Promise<Ran> {
  return begin(machine, argv, options).done;
}

/** As {@link attempt}, but a status other than 0 is an error that shows what the command said. */
export function run(
  machine: Machine,
  argv: readonly string[],
  options: RunOptions = {},
): Promise<Ran> {
  return must(attempt(machine, argv, options), `${machine.name}: ${argv.join(' ')}`);
}

/** Runs a command at the operator's workstation: on the network, but on none of the machines. */
export function outside(
  network: Network,
  argv: readonly string[],
  options: RunOptions = {},
): Promise<Ran> {
  return execute(['nsenter', '--target', String(network.pid), '--net', ...argv], options).done;
}

/** Starts a command on a machine without waiting; `kill` ends it and all that it started. */
export function begin(
  machine: Machine,
  argv: readonly string[],
  options: RunOptions = {},
): { readonly done: Promise<Ran>; readonly kill: () => Promise<void> } {
  const { pid, cuts } = machine.power;
  if (pid === null) throw new Error(`${machine.name} is off`);
  const { done, kill } = execute(['nsenter', '--target', String(pid), '--all', ...argv], options);
  // In a power cut, a command may fail on the stopped disk just before it is killed.
  const allowForCut = (ran: Ran): Ran =>
    machine.power.cuts === cuts ? ran : { ...ran, status: killedStatus };
  return { done: done.then(allowForCut), kill };
}

/** Copies a file or folder of this computer onto a machine's disk, on or off, and syncs that disk. */
export async function copyIn(machine: Machine, from: string, to: string): Promise<void> {
  const goal = join(rootOf(machine), to);
  await mkdir(dirname(goal), { recursive: true });
  await $({ quiet: true })`cp -a --no-target-directory ${from} ${goal}`;
  await settleDisks([machine]);
}

/**
 * Polls until the result is not null.
 *
 * @throws after `seconds`, naming what it waited for.
 */
export async function until<T>(
  what: string,
  seconds: number,
  probe: () => Promise<T | null>,
): Promise<T> {
  const deadline = Date.now() + seconds * 1000;
  // Most probes start a process, so long waits back off to leave the CPU to the machines.
  for (let pause = 100; ; pause = Math.min(pause * 1.3, 700)) {
    const seen = await probe();
    if (seen !== null) return seen;
    if (Date.now() > deadline) throw new Error(`timed out after ${seconds} s waiting for ${what}`);
    await sleep(pause);
  }
}

export async function must(ran: Promise<Ran>, what = 'command'): Promise<Ran> {
  const { status, stdout, stderr } = await ran;
  if (status === 0) return ran;
  throw new Error(`${what}\nended with status ${status}\n${stdout}${stderr}`.trimEnd());
}

/** Starts a process that must not outlive this one, unless the machines are to be kept. */
function launch(argv: readonly string[], keep: boolean, output: 'ignore' | number): ChildProcess {
  const all = keep ? argv : ['setpriv', '--pdeathsig', 'KILL', ...argv];
  const [command = '', ...rest] = all;
  const child = spawn(command, rest, {
    detached: true,
    env: bareEnvironment,
    stdio: ['ignore', output, output],
  });
  child.unref();
  return child;
}

async function recordLaunch(state: State, child: ChildProcess): Promise<number> {
  if (child.pid === undefined) throw new Error(`cannot start ${child.spawnfile}`);
  await recordProcess(state, child.pid);
  return child.pid;
}

async function recordNamespaces(state: State, pid: number): Promise<void> {
  state.namespaces.push(...(await namespacesOf(pid)));
  saveState(state);
}

/** The namespaces that a process does not share with this computer. */
async function namespacesOf(pid: number): Promise<readonly string[]> {
  const own: string[] = [];
  for (const kind of ['net', 'mnt', 'uts', 'ipc', 'pid'] as const) {
    const id = await readlink(`/proc/${pid}/ns/${kind}`);
    if (id !== (await readlink(`/proc/self/ns/${kind}`))) own.push(id);
  }
  return own;
}

async function childrenOf(pid: number): Promise<readonly number[]> {
  const path = `/proc/${pid}/task/${pid}/children`;
  const text = await readFile(path, 'utf8').catch(() => '');
  return text.split(' ').filter(Boolean).map(Number);
}

async function onlyChild(pid: number): Promise<number | null> {
  return (await childrenOf(pid))[0] ?? null;
}

function execute(
  argv: readonly string[],
  options: RunOptions,
): { readonly done: Promise<Ran>; readonly kill: () => Promise<void> } {
  const [command = '', ...rest] = argv;
  const begun = Date.now();
  const child = spawn(command, rest, {
    env: { ...bareEnvironment, ...options.env },
    detached: options.ownSession === true,
  });
  const kill = async (): Promise<void> => {
    if (child.pid === undefined) return;
    // A walk through the tree takes milliseconds, in which a script would get further.
    if (options.ownSession === true) sendSignal(-child.pid, 'SIGSTOP');
    await killTree(child.pid);
    if (options.ownSession === true) sendSignal(-child.pid, 'SIGKILL');
  };
  const done = new Promise<Ran>((resolve, reject) => {
    let stdout = '';
    let stderr = '';
    let late = false;
    let answered = 0;
    const limit = options.timeout ?? 900;
    const timer = setTimeout(() => {
      late = true;
      void kill();
    }, limit * 1000);
    child.stdout.setEncoding('utf8').on('data', (text: string) => {
      stdout += text;
      options.onOutput?.(text);
      const answer = options.answer?.(getLastLine(stdout.slice(answered)));
      if (answer === undefined) return;
      answered = stdout.length;
      // A program turns off the echo of a secret only after it has printed the question.
      setTimeout(() => child.stdin.write(`${answer}\n`), 300);
    });
    child.stderr.setEncoding('utf8').on('data', (text: string) => {
      stderr += text;
    });
    child.on('error', reject);
    child.on('close', (code, signal) => {
      clearTimeout(timer);
      const status = late ? 124 : (code ?? (signal === 'SIGKILL' ? killedStatus : 128));
      const error = findShellError(stdout + stderr);
      if (error !== undefined) reject(new Error(`a script has a bug: ${error}\n${stdout}`));
      resolve({ status, stdout, stderr, seconds: (Date.now() - begun) / 1000 });
    });
    // A command that does not read its input may exit before all of it is written.
    child.stdin.on('error', () => {});
    if (options.answer === undefined) child.stdin.end(options.stdin ?? '');
  });
  return { done, kill };
}

const getLastLine = (text: string): string => text.trimEnd().split('\n').at(-1) ?? '';

/** Stops a process first, so that it starts no more, then kills its descendants, then itself. */
async function killTree(pid: number): Promise<void> {
  if (!sendSignal(pid, 'SIGSTOP')) return;
  for (const child of await childrenOf(pid)) await killTree(child);
  sendSignal(pid, 'SIGKILL');
}

/** Returns false if the process, or the process group, has ended. */
function sendSignal(pid: number, signal: NodeJS.Signals): boolean {
  try {
    return process.kill(pid, signal);
  } catch {
    return false;
  }
}
