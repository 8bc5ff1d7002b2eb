// The values that script templates read.

import type { Host } from '../../cluster/hosts.ts';
import { apiUrl, clientUrl, peerUrl, runName } from '../../plan/addresses.ts';
import type { Plan, Role, Script } from '../../plan/ir.ts';
import { hasDisk } from '../../plan/scripts.ts';
import { getSetting } from '../../settings/list.ts';
import { backupView } from './backup-view.ts';

export type ScriptView = ReturnType<ReturnType<typeof createViewBuilder>['viewOf']>;
type HostView = ReturnType<typeof buildHostView>;

const systemPath = '/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin:/snap/bin';

/** Computes the values that all scripts of a plan share only once, because a large cluster has thousands of scripts. */
export function createViewBuilder(plan: Plan) {
  const hosts = new Map(plan.cluster.hosts.map((host) => [host.id, buildHostView(plan, host)]));
  const getHost = (id: string) => hosts.get(id) as HostView;
  const paths = new Map(
    plan.scripts.map(({ role, subject, path }) => [`${role} ${subject}`, path]),
  );
  const getPath = (role: Role, subject: string) => paths.get(`${role} ${subject}`) ?? '';
  const predecessors = findPredecessors(plan);
  const planView = buildPlanView(plan, [...hosts.values()], getHost(plan.recovery.host));
  return {
    planView,
    viewOf: ({ path, when, host, subject }: Script) => ({
      ...planView,
      script: path,
      after: predecessors.get(path) ?? '',
      prepare: getPath('prepare', plan.recovery.host),
      undo: getPath('undo', host),
      removal: getPath('remove', subject),
      join: getPath('join', subject) || getPath('client-clear', subject),
      promote: getPath('promote', host),
      repair: getPath('repair', host) || getPath('repair', plan.recovery.host),
      saving: getPath('snapshot', subject),
      ifNeeded: when === 'if-needed',
      isRecoveryHost: host === plan.recovery.host,
      rebuildsOwnHost: subject === host,
      host: getHost(host),
      subject: getHost(subject),
      clientSubject: getHost(subject).mode === 'client',
    }),
  };
}

function buildPlanView(plan: Plan, hosts: readonly HostView[], recoveryHost: HostView) {
  const { cluster, recovery, quorum } = plan;
  const { source, path, sha256 } = recovery.snapshot;
  const others = hosts.filter((host) => host.mode === 'server' && host !== recoveryHost);
  const clients = hosts.filter(({ mode }) => mode === 'client');
  const swarm = cluster.orchestrator === 'swarm';
  const totalLoss = recoveryHost.state === 'replaced';
  const usesLocalData = !totalLoss && (source === 'freshest' || source === 'salvage');
  return {
    ...backupView(plan),
    plan: runName(plan),
    cluster: cluster.name,
    swarm,
    systemd: !swarm,
    before: cluster.before,
    recovery: recoveryHost,
    servers: [recoveryHost, ...others],
    others,
    returning: recovery.rejoin === 'guide' ? [] : others.filter(hasDisk),
    clients: clients.filter(hasDisk),
    removed: plan.scripts
      .filter(({ role, when }) => role === 'remove' && when === 'always')
      .map(({ subject }) => subject),
    totalLoss,
    restoresBackup: !usesLocalData,
    repairsRows: getSetting(recovery, 'repairRows'),
    restart: recovery.restart,
    restartsTogether: recovery.restart === 'all-at-once',
    snapshot: {
      source: usesLocalData ? 'local' : 'backup',
      path: path ?? '',
      sha256: sha256 ?? '',
    },
    revisionBump: recovery.revisionBump,
    rewrites: recovery.rewriteMembership === 'loopback',
    tokenWindow: totalLoss && !hosts.some(mayBeRunning) ? 0 : recovery.tokenWindow,
    // Phase 3 can skip the wait for clients to log in again only if phase 1 has shown that no old auth token is still
    // in use. Phase 1 cannot show that if a client host may be running a database.
    maySkipTokenWindow: swarm && !totalLoss && clients.length === 0 && recovery.tokenWindow > 0,
    quorum,
    hasTools: plan.tools !== undefined,
    dockerHost: `unix://${cluster.dockerSocket}`,
    searchPath: [recovery.toolsDirectory ?? [], systemPath].flat().join(':'),
  };
}

function mayBeRunning({ state }: HostView): boolean {
  return state === null || state === 'alive' || state === 'lost';
}

function buildHostView({ cluster: { api } }: Plan, host: Host) {
  return {
    id: host.id,
    address: host.addresses[0],
    service: host.service,
    data: host.dataDirectory,
    state: host.state,
    mode: host.mode,
    machineId: host.machineId,
    allPorts: Object.values(host.ports).join(' '),
    api: apiUrl(api, host),
    client: clientUrl(host),
    peer: peerUrl(host),
  };
}

/** Maps the path of each recovery script to that of the last mandatory script before it. */
function findPredecessors({ scripts }: Plan): ReadonlyMap<string, string> {
  const predecessors = new Map<string, string>();
  let last = '';
  for (const { path, order, when } of scripts) {
    if (order === null) break;
    predecessors.set(path, last);
    if (when === 'always') last = path;
  }
  return predecessors;
}
