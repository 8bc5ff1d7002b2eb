// The constants that bash functions read. A script declares only those that it uses.

import { type Host, retired } from '../../cluster/hosts.ts';
import {
  apiUrl,
  clientUrl,
  getCurlTlsOptions,
  getRecoveryName,
  peerUrl,
  swarmAddress,
} from '../../plan/addresses.ts';
import { digestWithoutDeadlines } from '../../plan/identity.ts';
import type { Plan } from '../../plan/ir.ts';
import { getScriptPath } from '../../plan/jobs.ts';
import { hasDisk } from '../../plan/scripts.ts';
import { listRecoveryHosts } from '../../plan/steps.ts';
import type { Constants } from '../changes/scope.ts';
import { valuesMarker } from '../parts.ts';
import { sh } from '../templates.ts';

type Value = Constants[string];

/** The time limit for saving, restoring or defragmenting etcd's data. It is enough for 8 GiB at 2.5 MB/s. */
const transferSeconds = 3600;

/**
 * Returns the bash constants that describe the whole cluster. The only hosts that they name are those that can be the
 * recovery host.
 */
export function getClusterConstants(plan: Plan): Constants {
  const { cluster, recovery } = plan;
  const deadlines = Object.entries({ ...recovery.deadlines, transfer: transferSeconds });
  const { owner } = recovery;
  return {
    CLUSTER: cluster.name,
    RUN_DIGEST: plan.runDigest.slice(0, 12),
    PLAN_FAMILY: digestWithoutDeadlines(plan),
    RECOVERY_HOSTS: listRecoveryHosts(plan),
    OTHER_BUNDLE_ADVICE:
      recovery.host === null
        ? 'with its scripts (run bash recover.sh there)'
        : 'with its bundle (to compile one, declare it "alive" and set recovery.host to it)',
    LOOPBACK_ETCD: 'https://127.0.0.1:32379',
    DOCKER_SOCKET: cluster.dockerSocket ?? '',
    STACK: cluster.stack,
    STACK_FILE: cluster.stackFile ?? '',
    CONFIG_FILE: cluster.systemd.configFile,
    OWNER: owner === 'reference' ? owner : `${owner.user}:${owner.group}`,
    ...Object.fromEntries(
      deadlines.map(([name, seconds]) => [`DEADLINE_${name.toUpperCase()}`, String(seconds)]),
    ),
    API_TLS: getCurlTlsOptions(cluster.api),
    // Each entry has a tool's checksum and path, as sha256sum prints them.
    BUNDLED_TOOLS: (plan.tools ?? []).map(
      ({ sha256, architecture, name }) => `${sha256}  ${architecture}/${name}`,
    ),
  };
}

/** Returns the bash arrays that describe the given hosts, such as their addresses and ports. */
export function getHostArrayConstants(
  { cluster: { api }, recovery }: Plan,
  hosts: readonly Host[],
): Constants {
  const servers = hosts.filter(({ mode }) => mode === 'server');
  const others = hosts.filter(({ id }) => id !== recovery.host);
  const mapHosts = (among: readonly Host[], getValue: (host: Host) => string | null) =>
    new Map(
      among.flatMap((host) =>
        getValue(host) === null ? [] : [[host.id, getValue(host) ?? ''] as const],
      ),
    );
  return {
    HOSTS: listIds(hosts),
    SERVERS: listIds(servers),
    CLIENTS: listIds(hosts.filter(({ mode }) => mode === 'client')),
    DESTROYED_HOSTS: listIds(others.filter((host) => !hasDisk(host))).join(),
    PLANNED_RETIREMENTS: listIds(others.filter(({ state }) => state === retired)).join(),
    REJOINING_HOSTS: listIds(
      others.filter(
        (host) => recovery.rejoin === 'guide' && host.mode === 'server' && hasDisk(host),
      ),
    ).join(),
    SERVER_ADDRESSES: servers.map(({ addresses }) => addresses[0]),
    ADDRESSES_OF: mapHosts(hosts, ({ addresses }) => addresses.join(' ')),
    API_URL_OF: mapHosts(hosts, (host) => apiUrl(api, host)),
    CLIENT_URL_OF: mapHosts(servers, clientUrl),
    PEER_URL_OF: mapHosts(hosts, peerUrl),
    SERVICE_OF: mapHosts(hosts, ({ service }) => service),
    DATA_DIR_OF: mapHosts(hosts, ({ dataDirectory }) => dataDirectory),
    MACHINE_ID_OF: mapHosts(hosts, ({ machineId }) => machineId),
  };
}

/**
 * Returns the bash constants that describe one host, for the scripts in that host's folder. Scripts that all hosts
 * share lack these constants, and set them at run time in select_local_host.
 */
export function getHostConstants({ cluster, quorum }: Plan, host: Host): Constants {
  const stackPrefix = `${cluster.stack}_`;
  return {
    HOST: host.id,
    ADDRESS: host.addresses[0],
    MACHINE_ID: host.machineId ?? '',
    DATA_DIR: host.dataDirectory,
    SERVICE: host.service,
    STACK_PATH: cluster.stackFile ?? `${host.dataDirectory}/plan-recovery/stack.yaml`,
    STACK_SERVICE: host.service.startsWith(stackPrefix)
      ? host.service.slice(stackPrefix.length)
      : host.service,
    API_URL: apiUrl(cluster.api, host),
    CLIENT_URL: clientUrl(host),
    PEER_URL: peerUrl(host),
    OTHER_SERVERS: quorum.servers.filter((id) => id !== host.id),
  };
}

/**
 * Returns the bash constants that describe the recovery host, for the scripts that run there. Scripts on other hosts
 * set these variables at run time, in use_recovery_host.
 */
export function getRecoveryConstants(plan: Plan, host: Host): Constants {
  const listTargets = (role: string) =>
    plan.steps.flatMap((step) =>
      step.role === role && step.when === 'always' && step.target !== host.id
        ? (step.target ?? [])
        : [],
    );
  return {
    PLAN: getRecoveryName(plan, host.id),
    RECOVERY_HOST: host.id,
    RECOVERY_API: apiUrl(plan.cluster.api, host),
    RECOVERY_ETCD: clientUrl(host),
    RECOVERY_MANAGER: swarmAddress(host),
    RETURNING_SERVERS: listTargets('reattach'),
    PLANNED_REMOVALS: listTargets('remove').join(),
    PREPARE_SCRIPT: getScriptPath('prepare', host.id),
    REJOIN_ADVICE: `restore the credentials of ${host.id} from a backup archive`,
  };
}

const listIds = (hosts: readonly Host[]) => hosts.map(({ id }) => id);

/** Returns the bash declarations of the constants that a script uses. */
export function declareConstants(constants: Constants, used: ReadonlySet<string>): string {
  const declarations = Object.entries(constants)
    .filter(([name]) => used.has(name))
    .map(([name, value]) => declareConstant(name, value));
  return [valuesMarker, ...declarations].join('\n');
}

/**
 * Returns `readonly` for a constant, or `declare` if a script may change the value:
 * - set_host_address changes the addresses of a host that has moved.
 * - use_bundle_id_of_current_recovery changes PLAN.
 * - Command-line options change IRREVERSIBLE and REJOIN_ADVICE.
 */
function getDeclarationKeyword(name: string): string {
  return /^(?:ADDRESS(?:ES_OF)?|PLAN|IRREVERSIBLE|REJOIN_ADVICE|\w+_URL(?:_OF)?|RECOVERY_(?:API|ETCD|MANAGER))$/u.test(
    name,
  )
    ? 'declare'
    : 'readonly';
}

function declareConstant(name: string, value: Value): string {
  if (typeof value === 'string') return `${getDeclarationKeyword(name)} ${name}=${sh(value)}`;
  const declaration = arrayDeclarations.get(value)?.[name] ?? declareArray(name, value);
  arrayDeclarations.set(value, { [name]: declaration });
  return declaration;
}

/** Caches the bash declarations of arrays, because the arrays of hosts are large and recur in every script. */
const arrayDeclarations = new WeakMap<object, Readonly<Record<string, string>>>();

function declareArray(name: string, value: Exclude<Value, string>): string {
  const [flag, items] =
    'size' in value
      ? ['-A', [...value].map(([key, item]) => `[${sh(key)}]=${sh(item)}`)]
      : ['-a', value.map(sh)];
  const head = `${getDeclarationKeyword(name)} ${flag} ${name}`;
  const oneLine = `${head}=(${items.join(' ')})`;
  // An associative array gets one line for each host, so that a diff shows only the hosts that have changed.
  const isShort = flag === '-A' ? items.length === 0 : oneLine.length <= 120;
  return isShort ? oneLine : `${head}=(\n  ${items.join('\n  ')}\n)`;
}
