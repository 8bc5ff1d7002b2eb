// Facts of several sources -> the value of an inventory. What none says, or two say differently, stands
// as an open question. Every question can be answered without a Swarm leader and without the API.

import { compareIds } from '../cluster/hosts.ts';
import { quoteShellWord } from '../inventory/file-type.ts';
import { createPlaceholder, getPlaceholderHint } from '../inventory/placeholder.ts';
import type { Facts, HostFacts } from './facts.ts';

/** What the person who runs it says. */
export interface Given {
  readonly cluster: string | null;
  /** Such as `plan init 0.1.0`. */
  readonly writtenBy: string;
}

/** The inventory, as JSON. */
export function buildInventory(
  sources: readonly Facts[],
  given: Given,
): { readonly hosts: readonly unknown[] } & Readonly<Record<string, unknown>> {
  const hosts = hostsOf(sources);
  const scheme = agreed(sources, 'scheme', 'is the API reached by http or by https?');
  const certificates = {
    caCert: agreed(sources, 'caCert', inspect('PGEDGE_HTTP__CA_CERT', onHost)),
    clientCert: agreed(sources, 'clientCert', inspect('PGEDGE_HTTP__CLIENT_CERT', onHost)),
    clientKey: agreed(sources, 'clientKey', inspect('PGEDGE_HTTP__CLIENT_KEY', onHost)),
  };
  const dockerSocket = agreed(sources, 'dockerSocket', null);
  return {
    $schema: './inventory.schema.json',
    cluster: given.cluster ?? clusterName(sources),
    notes: notesOf(sources, hosts, given),
    swarm: {
      stack: createPlaceholder(
        'on a server host: docker ps --all (a Control Plane container is named STACK_HOST.1.ID)',
      ),
      ...(dockerSocket === null ? {} : { dockerSocket }),
    },
    api: { scheme, ...(scheme === 'https' ? certificates : {}) },
    hosts: hosts.map(({ all }) => hostFrom(all)),
  };
}

const onHost = 'the path on the host: Source in Mounts';

/** Where a setting of the Control Plane is found while its container is stopped, too. */
function inspect(variable: string, otherwise: string): string {
  const key = variable.replace('PGEDGE_', '').replaceAll('__', '.').toLowerCase();
  return `on the host: docker inspect CONTAINER (${variable} in Env, or ${key} in its config file; ${otherwise})`;
}

/** What one host is called, and what each source says about it. */
interface Merged {
  readonly id: string | null;
  readonly all: readonly (HostFacts & { readonly source: string })[];
}

/** The hosts of the cluster if a source lists them, else those of the stack; in the order of ids. */
function hostsOf(sources: readonly Facts[]): readonly Merged[] {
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

function hostFrom(all: Merged['all']): unknown {
  const id = agreed(all, 'id', inspect('PGEDGE_HOST_ID', 'if neither is there: hostname -s'));
  const key = all.find(({ serviceKey }) => serviceKey !== undefined)?.serviceKey;
  const node = all.find((host) => host.node !== undefined)?.node;
  const directory = agreed(all, 'dataDirectory', inspect('PGEDGE_DATA_DIR', onHost));
  const here = 'on the host: hostname -I (the address by which the others reach it)';
  const addresses = agreed(
    all,
    'addresses',
    node === undefined
      ? here
      : `${here}, or on a Swarm manager: docker info --format '{{json .Swarm.RemoteManagers}}' (Addr of ${quoteShellWord(node)})`,
  );
  const known = getPlaceholderHint(directory) === null ? directory : 'DATA_DIRECTORY';
  const mode = agreed(
    all,
    'mode',
    `on the host: ls -d ${quoteShellWord(`${known}/etcd/member`)} (server if it is there, client if it is not)`,
  );
  const port = (fact: keyof HostFacts, variable: string, standard: number) => {
    // A client host runs no etcd, so nobody is asked for its ports.
    const isNeeded = mode !== 'client' || fact === 'apiPort';
    const how = isNeeded ? inspect(variable, `${standard} if neither is there`) : null;
    return agreed(all, fact, how) ?? undefined;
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
    // By default a service is named after the host.
    ...(key === undefined || key === id
      ? {}
      : {
          service: createPlaceholder(
            `on the host: docker ps --all (the name with _${key} in it, up to its first dot)`,
          ),
        }),
    machineId: createPlaceholder(
      'on the host: cat /etc/machine-id (or null without quotes: then only the addresses are checked)',
    ),
    ...(remarks.length === 0 ? {} : { notes: remarks.join(' ') }),
  };
}

/** The fact on which all sources agree that know it. Otherwise a question, which names both if two differ. */
function agreed<Source extends { readonly source: string }, Key extends keyof Source>(
  sources: readonly Source[],
  key: Key,
  how: string | null,
): NonNullable<Source[Key]> | string | null {
  const said = sources.filter((source) => source[key] !== undefined);
  const different = new Map(said.map((source) => [JSON.stringify(source[key]), source]));
  if (different.size > 1) {
    const words = [...different].map(([text, { source }]) => `${source} says ${text}`);
    return createPlaceholder(`${words.join(', ')}: which is right?`);
  }
  return said[0]?.[key] ?? (how === null ? null : createPlaceholder(how));
}

/** The id of the cluster, unless it is one that nobody chose. */
function clusterName(sources: readonly Facts[]): string {
  const ids = new Set(sources.flatMap(({ clusterId }) => clusterId ?? []));
  const [id] = ids;
  const chosen =
    id !== undefined &&
    /^[a-z0-9]([a-z0-9-]{0,38}[a-z0-9])?$/u.test(id) &&
    !/^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/u.test(id);
  if (chosen && ids.size === 1) return id;
  return createPlaceholder('choose a name: at most 40 lower-case letters, digits and hyphens');
}

function notesOf(
  sources: readonly Facts[],
  hosts: readonly Merged[],
  { writtenBy }: Given,
): string {
  const names = sources.map(({ source, version }) => {
    return version === undefined ? source : `${source} (Control Plane ${version})`;
  });
  const written = `Written by ${writtenBy} from ${names.join(' and ')}.`;
  const members = new Set(hosts.map(({ id }) => id));
  const absent = sources.flatMap((source) =>
    source.hosts.flatMap(({ id }) =>
      id === undefined || members.has(id) ? [] : [`${id} of ${source.source}`],
    ),
  );
  return absent.length === 0 ? written : `${written}\nNot in the cluster: ${absent.join(', ')}.`;
}
