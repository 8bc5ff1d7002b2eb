// Keeps a review valid when client hosts are added or removed. A client host appears in arrays throughout a bundle, and
// has scripts of its own, so adding one would make nearly every file look new. To avoid that, the bundle is compiled
// again with one placeholder host, a "stand-in", for each state of client host. A file's "counterpart" is its version
// in that bundle, and the review records the digest of the counterpart.
//
// This is done only for a file that is exactly what this compiler generates from the bundle's plan. Otherwise an edit
// of the file would go unnoticed.

import { emitBundle } from '../bundle/bundle.ts';
import type { Host } from '../cluster/hosts.ts';
import { loadTemplates } from '../emit/templates.ts';
import { sha256 } from '../io/sha256.ts';
import type { Plan } from '../plan/ir.ts';
import { readPlan } from '../plan/read.ts';
import type { Comparison } from './earlier-stand-ins.ts';
import type { OpenBundle } from './open.ts';

export interface StandIns {
  /** For the path of a file, the text of its counterpart. */
  readonly texts: ReadonlyMap<string, string>;
  /**
   * Used instead of `texts` if another release has compiled the bundle: this release's version of each file, and its
   * counterpart.
   */
  readonly comparisons: ReadonlyMap<string, Comparison>;
  /** The inventory digests that the counterparts contain. */
  readonly inventory: readonly string[];
  /** The real client hosts. Their settings are all that the counterparts omit, so they are reviewed separately. */
  readonly clients: readonly Host[];
}

/** `plans` is keyed by each plan's folder in the bundle. Returns null if there is no client host. */
export function compileStandIns(
  bundle: OpenBundle,
  plans: ReadonlyMap<string, Plan>,
): StandIns | null {
  const [first] = plans.values();
  const clients = first?.cluster.hosts.filter(({ mode }) => mode === 'client') ?? [];
  const reduced = [...plans.values()].flatMap(replaceClients);
  if (clients.length === 0 || reduced[0] === undefined || reduced.length !== plans.size)
    return null;

  const templates = loadTemplates();
  const counterparts = new Map(
    [...emitBundle(reduced, null, templates)].map(({ path, text }) => [path, text]),
  );
  const pathMap = new Map(
    [...plans].flatMap(([folder, plan], index) =>
      mapScriptPaths(folder, plan, reduced[index] as Plan),
    ),
  );
  const texts = new Map<string, string>();
  const comparisons = new Map<string, Comparison>();
  for (const { path, text } of emitBundle([...plans.values()], null, templates)) {
    const counterpart = counterparts.get(pathMap.get(path) ?? path);
    const isAsCompiled = sha256(text) === bundle.scan.files.get(path)?.sha256;
    if (counterpart === undefined) continue;
    if (isAsCompiled) texts.set(path, counterpart);
    comparisons.set(path, { text, counterpart, names: mapNames(path, plans, reduced) });
  }
  const inventory = [reduced[0].inventory, reduced[0].runDigest];
  return texts.has('recover.sh')
    ? { texts, comparisons: new Map(), inventory, clients }
    : { texts: new Map(), comparisons, inventory, clients };
}

/**
 * Maps the names in a file to those in its counterpart: the paths of all scripts, and the values of the host that the
 * file acts on.
 */
function mapNames(
  path: string,
  plans: ReadonlyMap<string, Plan>,
  reduced: readonly Plan[],
): ReadonlyMap<string, string> {
  const index = [...plans.keys()].findIndex((folder) => path.startsWith(folder));
  const [[folder, plan] = [], counterpart] = [[...plans][index], reduced[index]];
  if (plan === undefined || counterpart === undefined) return new Map();
  const names = new Map(mapScriptPaths('', plan, counterpart));
  const subject = plan.scripts.find((script) => folder + script.path === path)?.subject;
  if (subject === undefined)
    return new Map([
      ...names,
      ...plan.cluster.hosts.map((host) => [host.id, getStandInId(host)] as const),
    ]);
  const host = plan.cluster.hosts.find(({ id }) => id === subject);
  const standIn = host && counterpart.cluster.hosts.find(({ id }) => id === getStandInId(host));
  if (host === undefined || standIn === undefined) return names;
  for (const key of ['id', 'service', 'dataDirectory'] as const) names.set(host[key], standIn[key]);
  return names.set(host.addresses[0] ?? '', standIn.addresses[0] ?? '');
}

function getStandInId({ id, mode, state }: Host): string {
  return mode === 'client' ? `stand-in-${state ?? 'client'}` : id;
}

function replaceClients(plan: Plan): readonly Plan[] {
  const { hosts, orchestrator, stack } = plan.cluster;
  const [server] = hosts as readonly [Host];
  const toStandIn = (host: Host): Host => {
    const id = getStandInId(host);
    const service = orchestrator === 'swarm' ? `${stack}_${id}` : server.service;
    const { mode, state } = host;
    return { ...server, id, mode, state, service, addresses: [`${id}.invalid`], machineId: null };
  };
  const standIns = new Map(
    hosts.map((host) => [getStandInId(host), host.mode === 'client' ? toStandIn(host) : host]),
  );
  // Without these two fields, readPlan does not check the edited plan against its digest, and rebuilds it from its
  // values.
  const { digest: _, compiler: __, ...values } = plan;
  const cluster = { ...plan.cluster, hosts: [...standIns.values()] };
  const rebuilt = readPlan(JSON.stringify({ ...values, cluster }), 'plan.json');
  return rebuilt.ok ? [rebuilt.plan] : [];
}

function mapScriptPaths(folder: string, plan: Plan, reduced: Plan) {
  const standInIds = new Map(plan.cluster.hosts.map((host) => [host.id, getStandInId(host)]));
  const paths = new Map(
    reduced.scripts.map(({ role, subject, path }) => [`${role} ${subject}`, path]),
  );
  return plan.scripts.map(({ role, subject, path }) => {
    const counterpart = paths.get(`${role} ${standInIds.get(subject)}`);
    return [folder + path, folder + (counterpart ?? '')] as const;
  });
}
