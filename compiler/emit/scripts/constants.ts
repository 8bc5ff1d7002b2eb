// The constants that bash functions read. A script declares only those that it uses.

import { posix } from 'node:path';
import type { Host } from '../../cluster/hosts.ts';
import { apiTls, apiUrl, clientUrl, peerUrl, runName, swarmAddress } from '../../plan/addresses.ts';
import { digestFamily } from '../../plan/identity.ts';
import type { Plan, Script } from '../../plan/ir.ts';
import { getPrintedTitle } from '../../plan/parts.ts';
import { hasDisk } from '../../plan/scripts.ts';
import { sh } from '../templates.ts';
import type { ScriptView } from './view.ts';

/** A string, an array or an associative array. */
type Value = string | readonly string[] | ReadonlyMap<string, string>;
export type Constants = Readonly<Record<string, Value>>;

/** Enough to save, restore or defragment etcd's 8 GiB quota at 2.5 MB/s. */
const transferSeconds = 3600;

/** The constants that are the same on every host. */
export function getPlanConstants(plan: Plan): Constants {
  const { cluster, recovery } = plan;
  const { hosts, api } = cluster;
  const servers = hosts.filter(({ mode }) => mode === 'server');
  const recoveryHost = hosts.find(({ id }) => id === recovery.host) as Host;
  const mapHosts = (among: readonly Host[], getValue: (host: Host) => string) =>
    new Map(among.map((host) => [host.id, getValue(host)]));
  const deadlines = Object.entries({ ...recovery.deadlines, transfer: transferSeconds });
  const { owner } = recovery;
  return {
    CLUSTER: cluster.name,
    PLAN: runName(plan),
    PLAN_FAMILY: digestFamily(plan),
    RECOVERY_HOST: recoveryHost.id,
    RECOVERY_API: apiUrl(api, recoveryHost),
    RECOVERY_ETCD: clientUrl(recoveryHost),
    RECOVERY_MANAGER: swarmAddress(recoveryHost),
    OTHER_BUNDLE_ADVICE:
      recovery.chosen === 'each'
        ? 'with its bundle, the directory named after it'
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
    API_TLS: apiTls(api),
    HOSTS: hosts.map(({ id }) => id),
    SERVERS: servers.map(({ id }) => id),
    CLIENTS: hosts.filter(({ mode }) => mode === 'client').map(({ id }) => id),
    DESTROYED_HOSTS: hosts
      .filter((host) => host !== recoveryHost && !hasDisk(host))
      .map(({ id }) => id)
      .join(','),
    SERVER_ADDRESSES: servers.map(({ addresses }) => addresses[0]),
    ADDRESSES_OF: mapHosts(hosts, ({ addresses }) => addresses.join(' ')),
    API_URL_OF: mapHosts(hosts, (host) => apiUrl(api, host)),
    CLIENT_URL_OF: mapHosts(servers, clientUrl),
    PEER_URL_OF: mapHosts(hosts, peerUrl),
    SERVICE_OF: mapHosts(hosts, ({ service }) => service),
    DATA_DIR_OF: mapHosts(hosts, ({ dataDirectory }) => dataDirectory),
    MACHINE_ID_OF: mapHosts(hosts, ({ machineId }) => machineId ?? ''),
    // In the format of sha256sum.
    BUNDLED_TOOLS: (plan.tools ?? []).map(
      ({ sha256, architecture, name }) => `${sha256}  ${architecture}/${name}`,
    ),
  };
}

export function getScriptConstants({ cluster }: Plan, script: Script, view: ScriptView): Constants {
  const { host, subject, recovery } = view;
  const stackPrefix = `${cluster.stack}_`;
  const locate = (path: string) => posix.relative(posix.dirname(`/${script.path}`), `/${path}`);
  return {
    PART: getPrintedTitle(script.role, view.repairsRows),
    HOST: host.id,
    ADDRESS: host.address,
    MACHINE_ID: host.machineId ?? '',
    DATA_DIR: host.data,
    SERVICE: host.service,
    STACK_PATH: cluster.stackFile ?? `${host.data}/plan-recovery/stack.yaml`,
    STACK_SERVICE: host.service.startsWith(stackPrefix)
      ? host.service.slice(stackPrefix.length)
      : host.service,
    API_URL: host.api,
    CLIENT_URL: host.client,
    PEER_URL: host.peer,
    OTHER_SERVERS: view.servers.map(({ id }) => id).filter((id) => id !== host.id),
    PREPARE_SCRIPT: view.prepare,
    PREVIOUS_SCRIPT: view.after,
    UNDO_SCRIPT: view.undo,
    PROMOTE_SCRIPT: locate(view.promote),
    REPAIR_SCRIPT: locate(view.repair),
    // plan.json still says "resume writes", because changing its text would change its digest. Writes no longer have to
    // be paused, so those words are dropped.
    NEXT: script.next.replace(/^resume writes, and /u, ''),
    REJOIN_ADVICE:
      subject.id === recovery.id || script.role === 'remove'
        ? `restore the credentials of ${host.id} from a backup archive`
        : `run on ${recovery.id}: bash recover.sh --replace ${subject.id}; then on ${subject.id}: bash recover.sh`,
  };
}

/** The bash declarations of the constants that are used. */
export function declareConstants(constants: Constants, used: ReadonlySet<string>): string {
  return Object.entries(constants)
    .filter(([name]) => used.has(name))
    .map(([name, value]) => declareConstant(name, value))
    .join('\n');
}

/**
 * Chooses `readonly`, except for the values that a script can change: set_host_address rewrites the addresses of a host that
 * has moved, use_plan_id_of_current_recovery changes PLAN, and an option can change the text of IRREVERSIBLE.
 */
function getKeyword(name: string): string {
  return /^(?:ADDRESS(?:ES_OF)?|PLAN|NEXT|IRREVERSIBLE|\w+_URL(?:_OF)?|RECOVERY_(?:API|ETCD|MANAGER))$/u.test(
    name,
  )
    ? 'declare'
    : 'readonly';
}

function declareConstant(name: string, value: Value): string {
  if (typeof value === 'string') return `${getKeyword(name)} ${name}=${sh(value)}`;
  const declaration = arrayDeclarations.get(value)?.[name] ?? declareArray(name, value);
  arrayDeclarations.set(value, { [name]: declaration });
  return declaration;
}

/** Caches the declarations of arrays, because the tables of hosts are large and recur in every script of a plan. */
const arrayDeclarations = new WeakMap<object, Readonly<Record<string, string>>>();

function declareArray(name: string, value: Exclude<Value, string>): string {
  const [flag, items] =
    'size' in value
      ? ['-A', [...value].map(([key, item]) => `[${sh(key)}]=${sh(item)}`)]
      : ['-a', value.map(sh)];
  const head = `${getKeyword(name)} ${flag} ${name}`;
  const oneLine = `${head}=(${items.join(' ')})`;
  return oneLine.length <= 120 ? oneLine : `${head}=(\n  ${items.join('\n  ')}\n)`;
}
