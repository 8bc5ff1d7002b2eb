// A stack file of Docker Swarm -> facts about the Control Plane services in it.

import { LineCounter, parseDocument } from 'yaml';
import type { Diagnostic, Position } from '../diagnostics/diagnostic.ts';
import { asRecord, omitUndefined } from '../util/objects.ts';
import type { Facts, HostFacts } from './facts.ts';

/** Why a stack file cannot be used, and where. */
export interface StackProblem extends Pick<Diagnostic, 'what' | 'why' | 'remedy'> {
  readonly position: Position | null;
}

type Values = Readonly<Record<string, unknown>>;

/** The facts in a stack file, or its problems. */
export function readStackFacts(text: string, source: string): Facts | readonly StackProblem[] {
  const lineCounter = new LineCounter();
  const document = parseDocument(text, { merge: true, lineCounter, prettyErrors: false });
  const broken = document.errors.map(({ message, pos }) => {
    const { line, col } = lineCounter.linePos(pos[0]);
    return unusable(`not YAML: ${message}`, { line, column: col });
  });
  if (broken.length > 0) return broken;
  // No limit for aliases: hosts share anchors, and only a few levels of the value are looked at.
  const { services } = asRecord(document.toJS({ maxAliasCount: -1 }));
  const found = servicesIn(asRecord(services));
  if (found.length === 0) {
    const none = 'no service of it is a Control Plane: none has its image or sets PGEDGE_HOST_ID';
    return [unusable(text.trim() === '' ? 'the file is empty' : none)];
  }
  const shared = found.find(([, service]) => isShared(service));
  if (shared !== undefined) {
    return [
      {
        what: `${shared[0]} is one ${asRecord(shared[1].deploy).mode ?? 'replicated'} service for all hosts`,
        why: 'plan stops and starts the Control Plane of one host at a time.',
        remedy:
          'Give each host its own service, with a placement constraint, as the installation guide of the Control Plane does.',
        position: null,
      },
    ];
  }
  const all = found.map(([key, service]) => factsOfService(key, service));
  return {
    source,
    authority: 'stack',
    hosts: all.map(({ host }) => host),
    ...common(all.map(({ cluster }) => cluster)),
  };
}

function unusable(what: string, position: Position | null = null): StackProblem {
  return {
    what,
    why: 'The services of the Control Plane cannot be read from it.',
    remedy: 'Give the file that "docker stack deploy -c FILE" was run with.',
    position,
  };
}

/** The services of the Control Plane: by image, by settings, or by the image of another one. */
function servicesIn(services: Values): readonly (readonly [string, Values])[] {
  const all = Object.entries(services).map(([key, service]) => [key, asRecord(service)] as const);
  const isNamed = ({ image, environment }: Values) => {
    const settings = environmentOf(environment);
    return (
      /(?:^|\/)(?:pgedge-)?control-plane(?:[:@]|$)/u.test(scalar(image)) ||
      settings.has('PGEDGE_HOST_ID') ||
      settings.has('PGEDGE_DATA_DIR')
    );
  };
  const images = new Set(all.flatMap(([, service]) => (isNamed(service) ? service.image : [])));
  images.delete(undefined);
  return all.filter(([, service]) => isNamed(service) || images.has(service.image));
}

/** Whether a service runs on several hosts. */
function isShared({ deploy }: Values): boolean {
  const { mode, replicas, placement } = asRecord(deploy);
  const isBound = constraintsOf(placement).some((each) =>
    /^\s*node\.(id|hostname)\s*==/u.test(each),
  );
  return !isBound && (mode === 'global' || Number(replicas ?? 1) > 1);
}

/** The facts that all services agree on. */
function common(all: readonly ClusterFacts[]): ClusterFacts {
  const [first = {}] = all;
  const agreed = Object.entries(first).filter(([key, value]) =>
    all.every((each) => Reflect.get(each, key) === value),
  );
  return Object.fromEntries(agreed);
}

type ClusterFacts = Pick<Facts, 'scheme' | 'caCert' | 'clientCert' | 'clientKey' | 'dockerSocket'>;

function factsOfService(
  key: string,
  service: Values,
): { readonly host: HostFacts; readonly cluster: ClusterFacts } {
  const environment = environmentOf(service.environment);
  // Settings can also come from a file that is not here; then the defaults need not hold.
  const isComplete = service.env_file === undefined && !hasConfig(service);
  const setting = (variable: string, standard?: string): string | undefined => {
    const text = environment.get(variable) ?? (isComplete ? standard : undefined);
    return text === undefined || text === '' || isFilledIn(text)
      ? undefined
      : text.replaceAll('$$', '$');
  };
  const port = (variable: string, standard: string): number | undefined => {
    const text = setting(variable, standard) ?? '';
    return /^[0-9]{1,5}$/u.test(text) ? Number(text) : undefined;
  };
  const mounts = mountsOf(service.volumes);
  const path = (variable: string) => hostPath(setting(variable), mounts);
  const mode = setting('PGEDGE_ETCD_MODE', 'server');
  const hasCertificates = environment.has('PGEDGE_HTTP__CA_CERT');
  return {
    host: {
      serviceKey: key,
      ...omitUndefined({
        id: setting('PGEDGE_HOST_ID'),
        addresses: addressesOf(setting),
        mode: mode === 'server' || mode === 'client' ? mode : undefined,
        dataDirectory: path('PGEDGE_DATA_DIR'),
        apiPort: port('PGEDGE_HTTP__PORT', '3000'),
        etcdClientPort: port('PGEDGE_ETCD_SERVER__CLIENT_PORT', '2379'),
        etcdPeerPort: port('PGEDGE_ETCD_SERVER__PEER_PORT', '2380'),
        node: nodeOf(service.deploy),
      }),
    },
    cluster: omitUndefined({
      scheme: hasCertificates ? 'https' : isComplete ? 'http' : undefined,
      caCert: path('PGEDGE_HTTP__CA_CERT'),
      clientCert: path('PGEDGE_HTTP__CLIENT_CERT'),
      clientKey: path('PGEDGE_HTTP__CLIENT_KEY'),
      dockerSocket: hostPath('/var/run/docker.sock', mounts),
    }),
  };
}

/** Peer addresses come first: the first of them is in the certificate. */
function addressesOf(
  setting: (variable: string) => string | undefined,
): readonly string[] | undefined {
  const list = (text = '') => text.split(',').flatMap((item) => item.trim() || []);
  const peers = list(setting('PGEDGE_PEER_ADDRESSES') ?? setting('PGEDGE_IPV4_ADDRESS'));
  if (peers.length === 0) return undefined;
  return [...new Set([...peers, ...list(setting('PGEDGE_CLIENT_ADDRESSES'))])];
}

/** The variables of a service: a list of NAME=VALUE, or a mapping. Without a value, the shell has it. */
function environmentOf(given: unknown): ReadonlyMap<string, string> {
  const entries = Array.isArray(given)
    ? given.map((each) => /^([^=]*)(?:=(.*))?$/su.exec(scalar(each))?.slice(1) ?? [])
    : Object.entries(asRecord(given));
  return new Map(entries.map(([name, value]) => [String(name), scalar(value ?? `\${${name}}`)]));
}

/** Whether it is filled in when the stack is deployed, or by Swarm. `$$` is a dollar sign. */
function isFilledIn(text: string): boolean {
  return /\$|\{\{/u.test(text.replaceAll('$$', ''));
}

interface Mount {
  readonly source: string;
  readonly target: string;
}

/** What is mounted from the host. */
function mountsOf(given: unknown): readonly Mount[] {
  return (Array.isArray(given) ? given : []).flatMap((volume: unknown): readonly Mount[] => {
    const { source, target } = asRecord(volume);
    const [from = '', to = ''] =
      typeof volume === 'string' ? volume.split(':') : [scalar(source), scalar(target)];
    return from.startsWith('/') && to.startsWith('/') ? [{ source: from, target: to }] : [];
  });
}

/** The path on the host of a path in the container. */
function hostPath(path: string | undefined, mounts: readonly Mount[]): string | undefined {
  const inside = ({ target }: Mount) => path === target || path?.startsWith(`${target}/`);
  const [mount] = mounts.filter(inside).sort((a, b) => b.target.length - a.target.length);
  if (path === undefined || mount === undefined || isFilledIn(mount.source)) return undefined;
  return mount.source + path.slice(mount.target.length);
}

/** The Swarm node that a service is bound to. */
function nodeOf(deploy: unknown): string | undefined {
  return constraintsOf(asRecord(deploy).placement)
    .map((each) => /^\s*node\.id\s*==\s*([a-z0-9]+)\s*$/u.exec(each)?.[1])
    .find(Boolean);
}

function constraintsOf(placement: unknown): readonly string[] {
  const { constraints } = asRecord(placement);
  return Array.isArray(constraints) ? constraints.map(scalar) : [];
}

function hasConfig({ command, configs }: Values): boolean {
  const words = Array.isArray(command) ? command.map(scalar) : scalar(command).split(/\s+/u);
  return (
    configs !== undefined || words.some((word) => /^(-c|--config|--config-path)(=|$)/u.test(word))
  );
}

function scalar(value: unknown): string {
  return value === undefined || typeof value === 'object' ? '' : String(value);
}
