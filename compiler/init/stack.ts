// Reads the Control Plane services of a Docker Swarm stack file.

import { createDiagnostic } from '../diagnostics/diagnostic.ts';
import { fail, type Result } from '../diagnostics/result.ts';
import { tidyDirectory } from '../inventory/path.ts';
import { createPlaceholder } from '../inventory/placeholder.ts';
import { asRecord, omitUndefined } from '../io/json.ts';
import type { Facts, HostFacts } from './facts.ts';
import { parseYaml, stackFileAdvice } from './yaml.ts';

const findSocket = "docker context inspect --format '{{.Endpoints.docker.Host}}' (without unix://)";

type Values = Readonly<Record<string, unknown>>;

/** Parses a stack file, and returns what its Control Plane services say about the hosts and the cluster. */
export function readStackFacts(text: string, source: string): Result<{ facts: Facts }> {
  const parsed = parseYaml(text, source);
  if (!parsed.ok) return parsed;
  const { services } = asRecord(parsed.value);
  const found = findControlPlaneServices(asRecord(services));
  if (found.length === 0) {
    const none = 'no Control Plane service found: none uses its image or sets PGEDGE_HOST_ID';
    const what = text.trim() === '' ? 'the file is empty' : none;
    return fail(createDiagnostic('INIT003', source, { what, ...stackFileAdvice }));
  }
  const shared = found.find(([, service]) => runsOnSeveralHosts(service));
  if (shared !== undefined) {
    return fail(
      createDiagnostic('INIT003', source, {
        what: `${shared[0]} is one ${asRecord(shared[1].deploy).mode ?? 'replicated'} service for all hosts`,
        why: 'plan stops and starts the Control Plane of one host at a time.',
        remedy:
          'Give each host its own service, with a placement constraint, as the installation guide of the Control Plane does.',
      }),
    );
  }
  const all = found.map(([key, service]) => readServiceFacts(key, service));
  const facts: Facts = {
    source,
    authority: 'stack',
    orchestrator: 'swarm',
    hosts: all.map(({ host }) => host),
    ...keepAgreedFacts(all.map(({ cluster }) => cluster)),
    ...mergeDockerSockets(all),
  };
  return { ok: true, facts };
}

/**
 * Finds the Control Plane's services in a stack file, by their image or their PGEDGE_ variables. A service also counts
 * if it uses the same image as one of those services.
 */
function findControlPlaneServices(services: Values): readonly (readonly [string, Values])[] {
  const all = Object.entries(services).map(([key, service]) => [key, asRecord(service)] as const);
  const isControlPlane = ({ image, environment }: Values) => {
    const settings = readEnvironment(environment);
    return (
      /(?:^|\/)(?:pgedge-)?control-plane(?:[:@]|$)/u.test(readScalar(image)) ||
      settings.has('PGEDGE_HOST_ID') ||
      settings.has('PGEDGE_DATA_DIR')
    );
  };
  const images = new Set(
    all.flatMap(([, service]) => (isControlPlane(service) ? service.image : [])),
  );
  images.delete(undefined);
  return all.filter(([, service]) => isControlPlane(service) || images.has(service.image));
}

/** Whether a service runs on several hosts. */
function runsOnSeveralHosts({ deploy }: Values): boolean {
  const { mode, replicas, placement } = asRecord(deploy);
  const isBound = readPlacementConstraints(placement).some((each) =>
    /^\s*node\.(id|hostname)\s*==/u.test(each),
  );
  return !isBound && (mode === 'global' || Number(replicas ?? 1) > 1);
}

/** Returns the cluster settings that have the same value in all services. */
function keepAgreedFacts(all: readonly ClusterFacts[]): ClusterFacts {
  const [first = {}] = all;
  const agreed = Object.entries(first).filter(([key, value]) =>
    all.every((each) => Reflect.get(each, key) === value),
  );
  return Object.fromEntries(agreed);
}

/**
 * Returns the Docker socket that all services use. If the services disagree, returns a placeholder for the user to fill
 * in. Leaving the setting out, as for other disagreements, would silently select the default socket.
 */
function mergeDockerSockets(
  services: readonly ReturnType<typeof readServiceFacts>[],
): ClusterFacts {
  const keyBySocket = new Map(
    services.flatMap(({ host, cluster: { dockerSocket } }) =>
      dockerSocket === undefined ? [] : [[dockerSocket, host.serviceKey] as const],
    ),
  );
  const [dockerSocket, ...others] = keyBySocket.keys();
  if (others.length === 0) return omitUndefined({ dockerSocket });
  const claims = [...keyBySocket].map(
    ([socket, key]) => `${key} mounts ${socket.startsWith('/') ? socket : 'a variable'}`,
  );
  return {
    dockerSocket: createPlaceholder(
      `${claims.join(', ')}: give one path that works on every host, and add a symlink where needed`,
    ),
  };
}

type ClusterFacts = Pick<Facts, 'scheme' | 'caCert' | 'clientCert' | 'clientKey' | 'dockerSocket'>;

/** Extracts the host's settings and the cluster's settings from one Control Plane service in a stack file. */
function readServiceFacts(
  key: string,
  service: Values,
): { readonly host: HostFacts; readonly cluster: ClusterFacts } {
  const environment = readEnvironment(service.environment);
  // If a service may take settings from a file, an unset variable does not mean that its default applies.
  const isComplete = service.env_file === undefined && !usesConfigFile(service);
  const setting = (variable: string, fallback?: string): string | undefined => {
    const text = environment.get(variable) ?? (isComplete ? fallback : undefined);
    return text === undefined || text === '' || isInterpolated(text)
      ? undefined
      : text.replaceAll('$$', '$');
  };
  const port = (variable: string, fallback: string): number | undefined => {
    const text = setting(variable, fallback) ?? '';
    return /^[0-9]{1,5}$/u.test(text) ? Number(text) : undefined;
  };
  const mounts = readBindMounts(service.volumes);
  const path = (variable: string) => resolveHostPath(setting(variable), mounts);
  const mode = setting('PGEDGE_ETCD_MODE', 'server');
  const hasCertificates = environment.has('PGEDGE_HTTP__CA_CERT');
  return {
    host: {
      serviceKey: key,
      ...omitUndefined({
        id: setting('PGEDGE_HOST_ID'),
        addresses: readAddresses(setting),
        mode: mode === 'server' || mode === 'client' ? mode : undefined,
        dataDirectory: path('PGEDGE_DATA_DIR'),
        apiPort: port('PGEDGE_HTTP__PORT', '3000'),
        etcdClientPort: port('PGEDGE_ETCD_SERVER__CLIENT_PORT', '2379'),
        etcdPeerPort: port('PGEDGE_ETCD_SERVER__PEER_PORT', '2380'),
        node: readNodeId(service.deploy),
      }),
    },
    cluster: omitUndefined({
      scheme: hasCertificates ? 'https' : isComplete ? 'http' : undefined,
      caCert: path('PGEDGE_HTTP__CA_CERT'),
      clientCert: path('PGEDGE_HTTP__CLIENT_CERT'),
      clientKey: path('PGEDGE_HTTP__CLIENT_KEY'),
      dockerSocket: readDockerSocket(service, mounts),
    }),
  };
}

/**
 * Returns a service's addresses. etcd's peer addresses come first, because a host's first address in the inventory must
 * be in the host's certificate.
 */
function readAddresses(
  setting: (variable: string) => string | undefined,
): readonly string[] | undefined {
  const list = (text = '') => text.split(',').flatMap((item) => item.trim() || []);
  const peers = list(setting('PGEDGE_PEER_ADDRESSES') ?? setting('PGEDGE_IPV4_ADDRESS'));
  if (peers.length === 0) return undefined;
  return [...new Set([...peers, ...list(setting('PGEDGE_CLIENT_ADDRESSES'))])];
}

/**
 * Reads a service's `environment`, which is a list of NAME=VALUE or a mapping. A name without a value becomes
 * `${NAME}`, because Docker takes that value from the shell at deployment.
 */
function readEnvironment(given: unknown): ReadonlyMap<string, string> {
  const entries = Array.isArray(given)
    ? given.map((each) => /^([^=]*)(?:=(.*))?$/su.exec(readScalar(each))?.slice(1) ?? [])
    : Object.entries(asRecord(given));
  return new Map(
    entries.map(([name, value]) => [String(name), readScalar(value ?? `\${${name}}`)]),
  );
}

/** Whether a value has a variable that Docker or Swarm fills in at deployment. `$$` is a literal dollar sign. */
function isInterpolated(text: string): boolean {
  return /\$|\{\{/u.test(text.replaceAll('$$', ''));
}

interface Mount {
  readonly source: string;
  readonly target: string;
}

/** Lists the host paths that a service mounts into its container. */
function readBindMounts(given: unknown): readonly Mount[] {
  return (Array.isArray(given) ? given : []).flatMap((volume: unknown): readonly Mount[] => {
    const { source, target } = asRecord(volume);
    const [from = '', to = ''] =
      typeof volume === 'string' ? volume.split(':') : [readScalar(source), readScalar(target)];
    return from.startsWith('/') && to.startsWith('/')
      ? [{ source: tidyDirectory(from), target: tidyDirectory(to) }]
      : [];
  });
}

/** Translates a path in the container to the matching path on the host. */
function resolveHostPath(given: string | undefined, mounts: readonly Mount[]): string | undefined {
  const path = given && tidyDirectory(given);
  const inside = ({ target }: Mount) => path === target || path?.startsWith(`${target}/`);
  const [mount] = mounts.filter(inside).sort((a, b) => b.target.length - a.target.length);
  if (path === undefined || mount === undefined || isInterpolated(mount.source)) return undefined;
  return mount.source + path.slice(mount.target.length);
}

/**
 * Returns the host path of a service's Docker socket. If none is mounted, returns undefined, so the default applies.
 */
function readDockerSocket({ volumes = [] }: Values, mounts: readonly Mount[]): string | undefined {
  const socket =
    resolveHostPath('/var/run/docker.sock', mounts) ?? resolveHostPath('/run/docker.sock', mounts);
  if (socket !== undefined || !JSON.stringify(volumes).includes('docker.sock')) return socket;
  return createPlaceholder(`on a host: ${findSocket}`);
}

/** Returns the id of the Swarm node to which a placement constraint pins the service. */
function readNodeId(deploy: unknown): string | undefined {
  return readPlacementConstraints(asRecord(deploy).placement)
    .map((each) => /^\s*node\.id\s*==\s*([a-z0-9]+)\s*$/u.exec(each)?.[1])
    .find(Boolean);
}

function readPlacementConstraints(placement: unknown): readonly string[] {
  const { constraints } = asRecord(placement);
  return Array.isArray(constraints) ? constraints.map(readScalar) : [];
}

/** Whether a service may read settings from a file. `sh -c` counts too, because its script may set anything. */
function usesConfigFile({ entrypoint, command, configs }: Values): boolean {
  const line = [entrypoint, command].flat().map(readScalar).join(' ');
  return configs !== undefined || /(?:^|[\s"'])(?:-c|--config)/u.test(line);
}

function readScalar(value: unknown): string {
  return value === undefined || typeof value === 'object' ? '' : String(value);
}
