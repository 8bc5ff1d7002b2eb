// The checks that run against every machine after a recovery.

import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { isDirectory, isFile, listFiles } from '../../compiler/bundle/tree.ts';
import { verifyListedChanges } from '../changes/lab.ts';
import {
  type Baseline,
  databasesOf,
  dataFiles,
  type FileMark,
  listeners,
  type ServiceSpec,
  servicesOf,
} from './baseline.ts';
import {
  type Cluster,
  credentialsOf,
  etcdctl,
  type Host,
  hostOf,
  membersOf,
  readKnown,
  serversOf,
  statusOf,
  waitHealthy,
  withFormerAddresses,
} from './cluster.ts';
import { rootOf } from './machines.ts';
import { changesOf, type Operator, recoveryHostOf, runScript, scriptOf } from './operator.ts';
import { linesWith, type Recording, startsOn } from './recorder.ts';

/** The differences from the original cluster that a scenario expects at its end. */
export type Expectation = {
  /** Hosts that belong to the cluster at the end; all of them by default. */
  readonly hosts?: readonly string[];
  /** Hosts that were replaced, and so have a new node id and none of their old files. */
  readonly replaced?: readonly string[];
  /** Known keys that the stated loss covers. */
  readonly lostKeys?: readonly string[];
  /** The Swarm was created again from a stack file: labels and node ids are of the new one. */
  readonly newSwarm?: boolean;
  /**
   * Reattached hosts that end as one of two voters, which are never restarted: the variable that
   * made them servers stays in their services, with the label that names its owner.
   */
  readonly leftAlone?: readonly string[];
  /** Databases may differ (hosts were taken out of them). */
  readonly databasesChanged?: boolean;
};

/** Describes a check that passed. */
export type Proof = string;

/** Runs every check; throws one error that lists all that failed. */
export async function verifyRecovered(
  operator: Operator,
  baseline: Baseline,
  files: ReadonlyMap<string, readonly FileMark[]>,
  expected: Expectation,
): Promise<readonly Proof[]> {
  const { cluster } = operator;
  const ids = expected.hosts ?? cluster.hosts.map((host) => host.id);
  const hosts = ids.map((id) => hostOf(cluster, id));
  const recovery = recoveryHostOf(operator);
  const proofs: Proof[] = [];
  const failures: string[] = [];
  const check = async (name: string, verify: () => Promise<string>): Promise<void> => {
    try {
      proofs.push(`${name}: ${await verify()}`);
    } catch (error) {
      failures.push(`${name}: ${error instanceof Error ? error.message : String(error)}`);
    }
  };
  await check('hosts healthy, asked of each', () => verifyHealthy(cluster, hosts));
  for (const host of hosts) {
    await check(`known data from ${host.id}`, () =>
      verifyKnown(host, recovery, baseline, expected),
    );
  }
  await check('one cluster, its voters', () => verifyMembers(hosts, baseline));
  await check('services as before', () => verifyServices(cluster, recovery, baseline, expected));
  for (const host of hosts) {
    await check(`listeners on ${host.id}`, () => verifyListeners(cluster, host, baseline));
    if (expected.replaced?.includes(host.id) !== true) {
      await check(`files of ${host.id}`, () => verifyKept(host, files.get(host.id) ?? []));
    }
    await check(`no secret in recovery files on ${host.id}`, () =>
      verifyNoSecretsInFiles(host, baseline),
    );
  }
  if (expected.databasesChanged !== true) {
    await check('databases', async () => {
      const now = await databasesOf(cluster, recovery);
      if (now !== baseline.databases) throw new Error(`${now}, before ${baseline.databases}`);
      return `${now.split(' ')[0]} as before, to the byte`;
    });
  }
  if (failures.length > 0) throw new Error(`failed checks:\n${failures.join('\n')}`);
  return proofs;
}

async function verifyHealthy(cluster: Cluster, hosts: readonly Host[]): Promise<string> {
  const ids = hosts.map((host) => host.id);
  for (const host of hosts) await waitHealthy(cluster, host, ids, 60);
  return `${ids.length} hosts fresh and healthy`;
}

async function verifyKnown(
  host: Host,
  recovery: Host,
  baseline: Baseline,
  expected: Expectation,
): Promise<string> {
  // A client host has no etcd of its own; it asks the recovery host's with its own credentials.
  const known = host.mode === 'server' ? await readKnown(host) : await knownFrom(host, recovery);
  const lost = new Set(expected.lostKeys ?? []);
  for (const [key, value] of baseline.known) {
    const seen = known.get(key);
    if (lost.has(key) ? seen !== undefined : seen !== value) {
      throw new Error(`${key} is ${seen ?? 'absent'}`);
    }
  }
  return `${baseline.known.size - lost.size} keys present, ${lost.size} lost as reported`;
}

async function knownFrom(host: Host, recovery: Host): Promise<ReadonlyMap<string, string>> {
  const argv = ['get', '--prefix', '/plan-lab/known/'];
  const answer = await etcdctl(host, argv, { endpoint: recovery });
  if (answer.status !== 0) throw new Error(answer.stderr);
  const lines = answer.stdout.trimEnd().split('\n');
  const pairs: [string, string][] = [];
  for (let at = 0; at + 1 < lines.length; at += 2)
    pairs.push([lines[at] ?? '', lines[at + 1] ?? '']);
  return new Map(pairs);
}

async function verifyMembers(hosts: readonly Host[], baseline: Baseline): Promise<string> {
  const servers = hosts.filter((host) => host.mode === 'server');
  const wanted = servers.map((host) => host.id).sort();
  const ids = new Set<string>();
  for (const host of servers) {
    const members = await membersOf(host);
    const names = members.map((member) => member.name).sort();
    if (names.join() !== wanted.join()) throw new Error(`${host.id} sees ${names.join()}`);
    if (members.some((member) => member.learner || !member.started)) {
      throw new Error(`${host.id} sees a learner or an unstarted member`);
    }
    const { clusterId, revision } = await statusOf(host);
    ids.add(clusterId);
    if (revision < baseline.revision) throw new Error(`revision of ${host.id} fell to ${revision}`);
  }
  if (ids.size !== 1) throw new Error(`cluster ids ${[...ids].join(', ')}`);
  if (ids.has(baseline.clusterId)) throw new Error('the old cluster id is in use');
  return `${wanted.join(', ')}; cluster ${[...ids].join()} (new), revision grown`;
}

async function verifyServices(
  cluster: Cluster,
  manager: Host,
  baseline: Baseline,
  expected: Expectation,
): Promise<string> {
  const now = await servicesOf(cluster, manager);
  const hosts = expected.hosts ?? cluster.hosts.map((host) => host.id);
  const replaced = new Set(expected.replaced ?? []);
  const withoutOurs = (spec: ServiceSpec, host: Host): ServiceSpec =>
    expected.leftAlone?.includes(host.id) === true ? withoutMark(spec) : spec;
  for (const host of cluster.hosts) {
    const before = baseline.services.get(host.service);
    const after = now.get(host.service);
    if (before === undefined || after === undefined) throw new Error(`no ${host.service}`);
    const still = hosts.includes(host.id);
    const moved = replaced.has(host.id) || expected.newSwarm === true;
    const wanted = {
      ...before,
      replicas: still ? before.replicas : 0,
      constraints: moved ? after.constraints : before.constraints,
      labels: expected.newSwarm === true ? withoutOurs(after, host).labels : before.labels,
    };
    const is = withFormerAddresses(cluster, JSON.stringify(withoutOurs(after, host)));
    const should = JSON.stringify(wanted);
    if (is !== should) throw new Error(`${host.service} is ${is}, was ${should}`);
    if (Object.keys(withoutOurs(after, host).labels).some((label) => label.startsWith('plan.'))) {
      throw new Error(`${host.service} still carries a recovery label`);
    }
    if (after.constraints.length !== 1) {
      throw new Error(`${host.service} is bound to ${after.constraints.join(' and ')}`);
    }
  }
  return `${now.size} services: replicas, place, environment, labels, image, mounts, restart delay`;
}

/** Checks that a service has everything that phase 4 adds, and returns it without that. */
function withoutMark(spec: ServiceSpec): ServiceSpec {
  const added = 'PGEDGE_ETCD_MODE=server';
  const { 'plan.recovery.env': mark, ...labels } = spec.labels;
  const environment = spec.environment.filter((one) => one !== added);
  const mounts = spec.mounts.filter((source) => !/\/plan-recovery\/joined\/[^/]+$/u.test(source));
  if (
    mark === undefined ||
    environment.length === spec.environment.length ||
    mounts.length === spec.mounts.length
  ) {
    throw new Error(`only a part of what phase 4 adds: ${JSON.stringify(spec)}`);
  }
  return { ...spec, labels, environment, mounts, restartDelay: Number.parseInt(mark, 10) * 1e9 };
}

async function verifyListeners(cluster: Cluster, host: Host, baseline: Baseline): Promise<string> {
  const list = async () =>
    (await listeners(host)).map((place) => withFormerAddresses(cluster, place));
  const before = baseline.ports.get(host.id) ?? [];
  // The manager port reopens only once the node has been promoted again.
  const missingIn = (places: readonly string[]) =>
    before.filter((place) => !places.includes(place) && !place.endsWith(':2377'));
  let now = await list();
  // Docker opens its port for networks (7946) again after a change of the Swarm.
  for (let more = 30; more > 0 && missingIn(now).length > 0; more -= 1) {
    await sleep(2000);
    now = await list();
  }
  const strange = now.filter((place) => !before.includes(place));
  if (strange.length > 0) throw new Error(`new listeners: ${strange.join(', ')}`);
  const ours = missingIn(now);
  if (ours.length > 0) throw new Error(`listens no more on ${ours.join(', ')}`);
  return `${now.length}, none new`;
}

/**
 * Every original file still exists, moved or copied if not in place. Only the
 * plan and the record of steps change.
 */
async function verifyKept(host: Host, before: readonly FileMark[]): Promise<string> {
  const now = await dataFiles(host);
  const identities = new Set(now.map((file) => file.identity));
  const contents = new Set(now.map((file) => file.sha256).filter((sum) => sum !== null));
  const gone = before.filter(
    ({ path, identity, sha256 }) =>
      !/^plan-recovery\/(seal|[^/]+\/(restore-plan\.json|steps))$/u.test(path) &&
      !identities.has(identity) &&
      !(sha256 !== null && contents.has(sha256)),
  );
  if (gone.length > 0) throw new Error(`gone: ${gone.map((file) => file.path).join(', ')}`);
  return `${before.length} kept, ${now.length} now`;
}

/** Folders and files of a recovery that hold the product's own secrets, or an etcd database. */
const productOwned =
  /(^|\/)(before|copy|half|new|undone|attempt-\d+)\/|\/(generated\.config\.json|config)$|\.(db|tar)$/;

/** Directories in which a script could have left a file. */
const ordinaryFolders = ['etc', 'home', 'mnt', 'opt', 'root', 'srv', 'var/log', 'var/tmp'];

/** Checks that a powered-off disk holds no secret outside the product's and Docker's files. */
export async function verifyNoSecretsOnDisk(host: Host, baseline: Baseline): Promise<Proof> {
  if (host.machine.power.pid !== null) throw new Error(`${host.id} is on`);
  let scanned = Number.parseInt(await verifyNoSecretsInFiles(host, baseline), 10);
  for (const folder of ordinaryFolders) {
    scanned += await scanForSecrets(join(rootOf(host.machine), folder), baseline.secrets);
  }
  return `no secret on the disk of ${host.id} after the power cut: ${scanned} files read`;
}

async function verifyNoSecretsInFiles(host: Host, baseline: Baseline): Promise<string> {
  const secrets = [...baseline.secrets, (await credentialsOf(host)).password];
  const folder = join(rootOf(host.machine), host.dataDirectory, 'plan-recovery');
  return `${await scanForSecrets(folder, secrets)} files read`;
}

/** How many files were read. */
async function scanForSecrets(folder: string, secrets: readonly string[]): Promise<number> {
  const names = isDirectory(folder) ? listFiles(folder) : [];
  let scanned = 0;
  for (const name of names) {
    const path = join(folder, name);
    if (!isFile(path) || productOwned.test(path.slice(folder.length))) continue;
    const text = await readFile(path, 'utf8');
    if (secrets.some((secret) => text.includes(secret))) throw new Error(`a secret in ${path}`);
    scanned += 1;
  }
  return scanned;
}

/** Every write acknowledged up to the revision that phase 1 reported must be present. */
export function verifyLoss(operator: Operator, baseline: Baseline, expected: Expectation): Proof {
  const { path } = scriptOf(operator.bundle, 'prepare');
  const ran = operator.runs.filter((one) => one.path === path).map(({ output }) => output);
  const stated = [
    ...ran.join('\n').matchAll(/((?:Data loss|At risk): .* after revision (\d+).*)/gu),
  ].at(-1);
  if (stated === undefined) throw new Error('phase 1 stated no revision');
  const [, text, revision] = stated;
  if (Number(revision) < baseline.revision) {
    throw new Error(`keys written at ${baseline.revision} are there, but stated was: ${text}`);
  }
  const lost = expected.lostKeys?.length ?? 0;
  return `stated beforehand: ${text}; measured: ${lost} acknowledged keys lost`;
}

/** Reruns every script that was applied. None may change anything. */
export async function verifySecondRuns(operator: Operator): Promise<Proof> {
  const paths = [...new Set(operator.runs.map((ran) => ran.path))];
  const firstRuns = [...operator.runs];
  const servers = serversOf(operator.cluster).filter((host) => host.machine.power.pid !== null);
  const watched = servers[0];
  const before = watched === undefined ? '' : JSON.stringify(await membersOf(watched));
  const again: string[] = [];
  // A script that refused will refuse again, and a host that has rejoined must not be removed.
  const mayRefuse = (path: string): boolean =>
    firstRuns.some((ran) => ran.path === path && ran.status === 78) ||
    operator.bundle.scripts.some((one) => one.path === path && one.when === 'if-needed');
  for (const path of paths) {
    const ran = await runScript(operator, path, ['--apply'], mayRefuse(path) ? [0, 78] : [0]);
    const changes = changesOf(ran);
    if (changes.length > 0) again.push(`${path} changes again: ${changes.join('; ')}`);
  }
  const after = watched === undefined ? '' : JSON.stringify(await membersOf(watched));
  operator.runs.splice(0, operator.runs.length, ...firstRuns);
  if (before !== after) again.push(`members changed: ${after}`);
  if (again.length > 0) throw new Error(`second run:\n${again.join('\n')}`);
  return `second run of ${paths.length} scripts: already done, nothing changed`;
}

/** No secret appears in any command line or script output. */
export function verifyNoSecretShown(
  operator: Operator,
  baseline: Baseline,
  recording: Recording,
): Proof {
  const shown = linesWith(recording, baseline.secrets);
  if (shown.length > 0) throw new Error(`a secret in arguments: ${shown[0]?.slice(0, 200)}`);
  for (const ran of operator.history) {
    if (baseline.secrets.some((secret) => ran.output.includes(secret))) {
      throw new Error(`${ran.path} printed a secret`);
    }
  }
  if (recording.lost > 0) throw new Error(`${recording.lost} program starts were not reported`);
  const { execs, read } = recording;
  return `no secret in the arguments of ${read} program starts (of ${execs} reported)`;
}

/** Every change to Docker, etcd and the API is listed in the header of a script that ran. */
export async function verifyChangesListed(
  { cluster, bundle, runs }: Operator,
  recording: Recording,
): Promise<Proof> {
  const starts = await startsOn(
    recording,
    cluster.hosts.map(({ machine }) => machine),
  );
  return verifyListedChanges(
    bundle.directory,
    runs.map(({ path }) => path.replace(/ .*/u, '')),
    starts.map((start) => withFormerAddresses(cluster, start)),
  );
}
