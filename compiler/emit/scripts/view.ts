// Plan -> the values that the templates and functions of its scripts read.

import type { Host } from '../../cluster/hosts.ts';
import { apiTls, apiUrl, clientUrl, peerUrl, runName, swarmAddress } from '../../plan/addresses.ts';
import type { Plan, Role, Script } from '../../plan/ir.ts';
import { hasDisk } from '../../plan/scripts.ts';

/** A constant of a script: a text, or a list with one value on a line. */
interface Constant {
  readonly name: string;
  readonly text: string;
  readonly list: boolean;
  readonly items: readonly string[];
}

/** The options that only some scripts take, besides `--apply`, `--incident` and `--help`. */
const options: Partial<Readonly<Record<Role, string>>> = {
  prepare: '--fenced',
  undo: '--drop-writes-since-restore',
  'install-timer': '--remove',
  reattach: '--swarm-token-file',
  remove: '--also --release --connect-as',
  join: '--swarm-token-file',
  'client-swarm': '--swarm-token-file',
  'client-clear': '--swarm-token-file',
};

const systemPath = '/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin';

/** What is the same in all scripts of a plan is made once: a large cluster has thousands. */
export function createViewBuilder(plan: Plan) {
  const { cluster, recovery, quorum } = plan;
  const hosts = new Map(cluster.hosts.map((host) => [host.id, hostView(plan, host)]));
  const hostOf = (id: string) => hosts.get(id) as HostView;
  const paths = new Map(
    plan.scripts.map(({ role, subject, path }) => [`${role} ${subject}`, path]),
  );
  const pathOf = (role: Role, subject: string) => paths.get(`${role} ${subject}`) ?? '';
  const earlier = scriptsBefore(plan);

  const chosen = hostOf(recovery.host);
  const all = [...hosts.values()];
  const others = all.filter(({ id, mode }) => mode === 'server' && id !== chosen.id);
  const clients = all.filter(({ mode }) => mode === 'client');
  const expected = [...others, ...clients].filter(({ state }) => state !== 'gone');
  const total = chosen.state === 'replaced';
  const { snapshot, owner } = recovery;
  const shared = {
    plan: runName(plan),
    cluster: cluster.name,
    before: cluster.before,
    hours: getTimerHours(cluster.before),
    recovery: chosen,
    servers: [chosen, ...others],
    others,
    returning: recovery.rejoin === 'guide' ? [] : others.filter(hasDisk),
    clients: clients.filter(hasDisk),
    expected: expected.map(({ id }) => id),
    services: all.map(({ service }) => service),
    otherServices: others.map(({ service }) => service),
    removed: plan.scripts
      .filter(({ role, when }) => role === 'remove' && when === 'always')
      .map(({ subject }) => subject),
    restarts: [...others.filter(({ state }) => state !== 'gone'), chosen],
    rolling: recovery.restart === 'rolling',
    together: recovery.restart === 'all-at-once' && [...expected, chosen],
    total,
    newSwarm: total || cluster.stackFile !== null,
    swarmAdvice:
      cluster.stackFile === null
        ? 'see docker info; if the Swarm cannot be repaired, name its stack file in the inventory (swarm.stackFile)'
        : `a new Swarm from ${cluster.stackFile} keeps the data: docker swarm leave --force, then run this again`,
    stack: cluster.stack,
    stackFile: cluster.stackFile,
    salvages: !total && /^(?:freshest|salvage)$/u.test(snapshot.source),
    snapshot: { path: snapshot.path, sha256: snapshot.sha256 ?? '' },
    raw: snapshot.source === 'raw',
    revisionBump: recovery.revisionBump,
    rewrites: recovery.rewriteMembership === 'loopback',
    tokenWindow: total && !survives(cluster.hosts) ? 0 : recovery.tokenWindow,
    // Whether another person can recover another survivor in the same minute.
    rivals: others.some(({ state }) => state === null || state === 'alive'),
    // Whether only phase 1 can tell that nothing holds an old login: client hosts may run anywhere.
    mayOutlive: !total && clients.length === 0 && recovery.tokenWindow > 0,
    owner: owner === 'reference' ? owner : `${owner.user}:${owner.group}`,
    deadlines: recovery.deadlines,
    quorum,
    hasTools: plan.tools !== undefined,
    dockerHost: `unix://${cluster.dockerSocket}`,
    searchPath: [recovery.toolsDirectory ?? [], systemPath].flat().join(':'),
  };
  const insteadOf = (id: string) => ({
    removal: pathOf('remove', id),
    join: pathOf('join', id) || pathOf('client-clear', id),
    saving: pathOf('snapshot', id),
  });
  return {
    viewOf: (script: Script) => ({
      ...shared,
      ...insteadOf(script.subject),
      script: script.path,
      ifNeeded: script.when === 'if-needed',
      after: earlier.get(script.path) ?? '',
      isRecoveryHost: script.host === chosen.id,
      host: hostOf(script.host),
      subject: hostOf(script.subject),
      clientSubject: hostOf(script.subject).mode === 'client',
    }),

    /** The constants that functions read, in their order. A script has those that it uses. */
    constantsOf(script: Script): readonly Constant[] {
      const text = (name: string, value: string) => ({ name, text: value, list: false, items: [] });
      const list = (name: string, items: readonly string[]) => ({
        name,
        text: '',
        list: true,
        items,
      });
      const host = hostOf(script.host);
      const { removal, join } = insteadOf(script.host);
      return [
        text('PLAN', shared.plan),
        text('DATA', host.data),
        text('HOST', host.id),
        text('SERVICE', host.service),
        text('FIRST', pathOf('prepare', chosen.id)),
        text('START', pathOf('start', chosen.id)),
        text('AFTER', earlier.get(script.path) ?? ''),
        text('NEXT', script.next),
        text(
          'INSTEAD',
          host === chosen
            ? `run ${pathOf('prepare', chosen.id)} first`
            : `run ${removal} on ${chosen.id}, then ${join} here`,
        ),
        // Server hosts by each of their addresses: HOST API ETCD_CLIENT ETCD_PEER.
        list('OWN', host.lines),
        list(
          'OTHERS',
          [chosen, ...others].filter(({ id }) => id !== host.id).flatMap(({ lines }) => lines),
        ),
        list('API_TLS', apiTls(cluster.api)),
        text('OPTIONS', options[script.role] ?? ''),
        // As sha256sum prints them.
        list(
          'TOOLS',
          (plan.tools ?? []).map((tool) => `${tool.sha256}  ${tool.architecture}/${tool.name}`),
        ),
      ];
    },
  };
}

/** When timers run, as two digits: the rehearsal comes an hour after the snapshot that it takes. */
export function getTimerHours({ hour }: Plan['cluster']['before']) {
  const digits = (value: number) => String(value % 24).padStart(2, '0');
  return { snapshot: digits(hour), rehearse: digits(hour + 1) };
}

/** Whether a database or a client host may have run since before the restore, with its old login. */
function survives(hosts: readonly Host[]): boolean {
  return hosts.some(({ state }) => state === null || state === 'alive' || state === 'lost');
}

type HostView = ReturnType<typeof hostView>;

function hostView({ cluster: { api } }: Plan, host: Host) {
  const at = (address: string): Host => ({ ...host, addresses: [address] });
  return {
    id: host.id,
    address: host.addresses[0],
    service: host.service,
    data: host.dataDirectory,
    state: host.state,
    mode: host.mode,
    machineId: host.machineId,
    ports: { api: String(host.ports.api) },
    allPorts: Object.values(host.ports).join(' '),
    api: apiUrl(api, host),
    client: clientUrl(host),
    peer: peerUrl(host),
    member: `${host.id}=${peerUrl(host)}`,
    // etcd listens on no names.
    listen: host.addresses.every((address) => /^[0-9.]+$|:/u.test(address))
      ? host.addresses.map((address) => clientUrl(at(address))).join(',')
      : `https://0.0.0.0:${host.ports.etcdClient}`,
    swarm: swarmAddress(host),
    lines: host.addresses.map((address) =>
      [host.id, apiUrl(api, at(address)), clientUrl(at(address)), peerUrl(at(address))].join(' '),
    ),
  };
}

/** By the path of each script, the expected one that comes before it. */
function scriptsBefore({ scripts }: Plan): ReadonlyMap<string, string> {
  const before = new Map<string, string>();
  let last = '';
  for (const { path, order, when } of scripts) {
    if (order === null) break;
    before.set(path, last);
    if (when === 'always') last = path;
  }
  return before;
}
