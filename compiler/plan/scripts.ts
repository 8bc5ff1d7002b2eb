// Decides which scripts a bundle has, and in which order a recovery runs them.

import { type Host, retired } from '../cluster/hosts.ts';
import type { Inventory } from '../inventory/schema.ts';
import type { Role, Script, Step } from './ir.ts';
import { getScriptPath, jobs, roles } from './jobs.ts';

export function planScripts({ hosts, orchestrator, recovery }: Inventory): readonly Script[] {
  const hasClients = hosts.some(({ mode }) => mode === 'client');
  const isNeeded = (role: Role) => {
    if (role === 'reattach') return recovery.rejoin !== 'guide';
    if (role === 'client-join' || role === 'clients') return hasClients;
    return (jobs[role].only ?? orchestrator) === orchestrator;
  };
  return roles.filter(isNeeded).flatMap((role): readonly Script[] => {
    const { file, folder } = jobs[role];
    if (folder === null) return [{ path: file, role, host: null }];
    return hosts
      .filter(({ mode }) => mode === folder)
      .map(({ id }) => ({ path: getScriptPath(role, id), role, host: id }));
  });
}

/**
 * Lists the steps of a recovery in order. `chosen` is the recovery host, unless any server can be that.
 *
 * The Control Plane finishes a database update only when all of that database's hosts are up. Removing a host updates
 * its databases, so the surviving hosts are reattached first. New machines join after the removals.
 */
export function planSteps(
  { hosts, orchestrator, recovery: { rejoin } }: Inventory,
  chosen: Host | undefined,
): readonly Step[] {
  const others = hosts.filter((host) => host !== chosen);
  const servers = others.filter(({ mode }) => mode === 'server');
  const clients = others.filter(({ mode }) => mode === 'client');
  const intactClients = clients.filter(hasDisk);
  const guide = rejoin === 'guide';
  const swarm = orchestrator === 'swarm';
  const newSwarm = swarm && chosen?.state === 'replaced';
  /** Whether the plan expects to remove this host from the cluster, rather than to reattach it. */
  const isRemoved = (host: Host) => !hasDisk(host) || (guide && host.mode === 'server');
  return [
    ...(['prepare', 'restore', 'rewrite', 'start'] as const).map((role) => step(role, null)),
    // With `rejoin: guide`, servers are removed and joined again, as in pgEdge's guide, instead of being reattached.
    ...(guide ? [] : servers.filter(hasDisk)).map((host) => step('reattach', host)),
    // With Swarm, phase 4 restarts the client hosts remotely.
    ...(swarm ? [] : intactClients).map((host) => step('client-restart', host)),
    ...others.map((host) => step('remove', host, isRemoved(host))),
    ...servers.filter(mayReturn).map((host) => step('join', host, isRemoved(host))),
    ...clients
      .filter(mayReturn)
      .flatMap((host) => [
        ...(newSwarm && hasDisk(host) ? [step('client-swarm', host)] : []),
        step('client-clear', host, isRemoved(host)),
        step('client-join', host, isRemoved(host)),
      ]),
    // Phase 1 may have to create a new Swarm even if the inventory does not expect that. Client hosts must then join it.
    ...(swarm && !newSwarm ? intactClients : []).map((host) => step('client-swarm', host, false)),
    ...(intactClients.length > 0 ? [step('clients', null)] : []),
    // One run of this script re-adds the database nodes of all hosts, so it has no target.
    step('re-add', null, false),
    step('verify', null),
  ];
}

function step(role: Role, target: Host | null, isExpected = true): Step {
  return { role, target: target?.id ?? null, when: isExpected ? 'always' : 'if-needed' };
}

function mayReturn({ state }: Host): boolean {
  return state !== retired;
}

/** Whether a host may come back with its data and credentials. */
export function hasDisk({ state }: Pick<Host, 'state'>): boolean {
  return state !== retired && state !== 'replaced';
}
