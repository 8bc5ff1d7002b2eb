// Builds an inventory from what the API and the user's files report. A missing or conflicting value becomes a
// placeholder with a hint on how to find it. The hints need neither the API nor a Swarm leader.

import { compareIds } from '../cluster/hosts.ts';
import { createPlaceholder, getPlaceholderHint } from '../inventory/placeholder.ts';
import { quoteShellWord } from '../text/shell-quote.ts';
import type { Facts, HostFacts } from './facts.ts';

/** Values from the command line. */
export interface InventoryOptions {
  readonly cluster: string | null;
  /** The program and version to name in the inventory's notes, such as `plan init 0.1.0`. */
  readonly writtenBy: string;
}

/** Merges the facts from all sources into an inventory, ready to be written as JSON. */
export function buildInventory(
  sources: readonly Facts[],
  given: InventoryOptions,
): { readonly hosts: readonly unknown[] } & Readonly<Record<string, unknown>> {
  const hosts = groupByHost(sources);
  const orchestrator = mergeFact(sources, 'orchestrator', null);
  const hint = orchestrator === 'systemd' ? hintForSystemd : hintForSwarm;
  const scheme = mergeFact(sources, 'scheme', 'does the API use http or https?');
  const certificates = {
    caCert: mergeFact(sources, 'caCert', hint('PGEDGE_HTTP__CA_CERT')),
    clientCert: mergeFact(sources, 'clientCert', hint('PGEDGE_HTTP__CLIENT_CERT')),
    clientKey: mergeFact(sources, 'clientKey', hint('PGEDGE_HTTP__CLIENT_KEY')),
  };
  const dockerSocket = mergeFact(sources, 'dockerSocket', null);
  const swarm = {
    stack: createPlaceholder(
      'on a server host: docker ps --all (a Control Plane container is named STACK_HOST.1.ID)',
    ),
    stackFile: createPlaceholder(
      'the absolute path of the stack file on the servers (with null, backups export the running services instead)',
    ),
    ...(dockerSocket === null ? {} : { dockerSocket }),
  };
  return {
    $schema: './inventory.schema.json',
    cluster: given.cluster ?? chooseClusterName(sources),
    notes: buildInventoryNotes(sources, hosts, given),
    ...(orchestrator === 'swarm' || orchestrator === null ? {} : { orchestrator }),
    ...(orchestrator === 'systemd' ? {} : { swarm }),
    api: { scheme, ...(scheme === 'https' ? certificates : {}) },
    hosts: hosts.map(({ all }) => buildInventoryHost(all, hint)),
    before: backupQuestions,
  };
}

const backupQuestions = {
  rsync: createPlaceholder(
    'where the servers copy their backups over SSH, as USER@HOST:DIRECTORY outside the cluster (or null)',
  ),
  rclone: createPlaceholder('where they copy them with rclone, as REMOTE:PATH (or null)'),
  recipients: [
    createPlaceholder(
      'the public key that encrypts those copies, from: age-keygen -o backup.key (or null, if there are no copies)',
    ),
  ],
};

/**
 * Returns text that tells the user where to look up a setting. The argument `fallback` is the setting's default, and is
 * omitted for paths.
 */
type Hint = (variable: string, fallback?: string | number) => string;

const hintForSwarm: Hint = (variable, fallback) => {
  const note =
    fallback === undefined ? 'use the host path, Source in Mounts' : `default ${fallback}`;
  return `on the host: docker inspect CONTAINER (${variable} in Env, or ${convertVariableToConfigKey(variable)} in its config file; ${note})`;
};

const hintForSystemd: Hint = (variable, fallback) => {
  const note = fallback === undefined ? '' : `; default ${fallback}`;
  return `on the host: cat /etc/pgedge-control-plane/config.json (${convertVariableToConfigKey(variable)}, unless the unit sets ${variable}${note})`;
};

function convertVariableToConfigKey(variable: string): string {
  return variable.replace('PGEDGE_', '').replaceAll('__', '.').toLowerCase();
}

/** What each input of `plan init` (the API or a file) reports about one host. */
interface HostGroup {
  readonly id: string | null;
  readonly all: readonly (HostFacts & { readonly source: string })[];
}

/**
 * Groups the facts by host, sorted by id. The hosts are those that the API lists. If there is no list from the API,
 * they are those in the stack file.
 */
function groupByHost(sources: readonly Facts[]): readonly HostGroup[] {
  const all = sources.flatMap(({ source, authority, hosts }) =>
    hosts.map((host) => ({ ...host, source, authority })),
  );
  const authority = all.some((host) => host.authority === 'cluster') ? 'cluster' : 'stack';
  const listed = all.filter((host) => host.authority === authority);
  const named = [...new Set(listed.flatMap(({ id }) => id ?? []))]
    .sort(compareIds)
    .map((id) => ({ id, all: all.filter((host) => host.id === id) }));
  const nameless = listed.filter(({ id }) => id === undefined);
  return [...named, ...nameless.map((host) => ({ id: null, all: [host] }))];
}

function buildInventoryHost(all: HostGroup['all'], hint: Hint): unknown {
  const id = mergeFact(all, 'id', hint('PGEDGE_HOST_ID', 'hostname -s'));
  const key = all.find(({ serviceKey }) => serviceKey !== undefined)?.serviceKey;
  const node = all.find((host) => host.node !== undefined)?.node;
  const directory = mergeFact(all, 'dataDirectory', hint('PGEDGE_DATA_DIR'));
  const here = 'on the host: hostname -I (the address by which the others reach it)';
  const addresses = mergeFact(
    all,
    'addresses',
    node === undefined
      ? here
      : `${here}, or on a Swarm manager: docker info --format '{{json .Swarm.RemoteManagers}}' (Addr of ${quoteShellWord(node)})`,
  );
  const known = getPlaceholderHint(directory) === null ? directory : 'DATA_DIRECTORY';
  const mode = mergeFact(
    all,
    'mode',
    `on the host: ls -d ${quoteShellWord(`${known}/etcd/member`)} (server if it exists, otherwise client)`,
  );
  const port = (fact: keyof HostFacts, variable: string, fallback: number) => {
    // A client host runs no etcd, so do not ask the user for its etcd ports.
    const isNeeded = mode !== 'client' || fact === 'apiPort';
    const how = isNeeded ? hint(variable, fallback) : null;
    return mergeFact(all, fact, how) ?? undefined;
  };
  const remarks = all.flatMap((host) => host.remarks ?? []);
  return {
    id,
    addresses: typeof addresses === 'string' ? [addresses] : addresses,
    mode,
    dataDirectory: directory,
    ports: {
      api: port('apiPort', 'PGEDGE_HTTP__PORT', 3000),
      etcdClient: port('etcdClientPort', 'PGEDGE_ETCD_SERVER__CLIENT_PORT', 2379),
      etcdPeer: port('etcdPeerPort', 'PGEDGE_ETCD_SERVER__PEER_PORT', 2380),
    },
    // By default, a Swarm service is named after its host. So ask the user for the service's name only if the stack
    // file uses another name.
    ...(key === undefined || key === id
      ? {}
      : {
          service: createPlaceholder(
            `on the host: docker ps --all (the name with _${key} in it, up to its first dot)`,
          ),
        }),
    // The machine ID is optional, and asking for it would make the user log in to every host.
    machineId: null,
    ...(remarks.length === 0 ? {} : { notes: remarks.join(' ') }),
  };
}

/** Returns a setting's value if all inputs agree on it. Returns a placeholder if it is missing or they disagree. */
function mergeFact<Source extends { readonly source: string }, Key extends keyof Source>(
  sources: readonly Source[],
  key: Key,
  how: string | null,
): NonNullable<Source[Key]> | string | null {
  const said = sources.filter((source) => source[key] !== undefined);
  const different = new Map(said.map((source) => [JSON.stringify(source[key]), source]));
  if (different.size > 1) {
    const claims = [...different].map(([text, { source }]) => `${source} says ${text}`);
    return createPlaceholder(`${claims.join(', ')}: which is right?`);
  }
  return said[0]?.[key] ?? (how === null ? null : createPlaceholder(how));
}

/** Names the cluster after its ID. If the ID is a generated UUID or not a valid name, returns a placeholder. */
function chooseClusterName(sources: readonly Facts[]): string {
  const ids = new Set(sources.flatMap(({ clusterId }) => clusterId ?? []));
  const [id] = ids;
  const chosen =
    id !== undefined &&
    /^[a-z0-9]([a-z0-9-]{0,38}[a-z0-9])?$/u.test(id) &&
    !/^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/u.test(id);
  if (chosen && ids.size === 1) return id;
  return createPlaceholder('choose a name: at most 40 lower-case letters, digits and hyphens');
}

/** Returns the inventory's `notes` text. It names the inputs, and any of their hosts that are not in the cluster. */
function buildInventoryNotes(
  sources: readonly Facts[],
  hosts: readonly HostGroup[],
  { writtenBy }: InventoryOptions,
): string {
  const names = sources.map(({ source, version }) => {
    return version === undefined ? source : `${source} (Control Plane ${version})`;
  });
  const written = `Written by ${writtenBy} from ${names.join(' and ')}.`;
  const hostIds = new Set(hosts.map(({ id }) => id));
  const absent = sources.flatMap((source) =>
    source.hosts.flatMap(({ id }) =>
      id === undefined || hostIds.has(id) ? [] : [`${id} of ${source.source}`],
    ),
  );
  return absent.length === 0 ? written : `${written}\nNot in the cluster: ${absent.join(', ')}.`;
}
