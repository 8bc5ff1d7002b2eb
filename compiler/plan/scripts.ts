// Decides which scripts a bundle has, and in which order a recovery runs them.

import { type Host, retired } from '../cluster/hosts.ts';
import type { Inventory } from '../inventory/schema.ts';
import type { Role, Script, Step } from './ir.ts';
import { getScriptPath, jobs, roles } from './jobs.ts';

/** Lists the scripts that the bundle for this inventory contains. */
export function listBundleScripts({ hosts, orchestrator, recovery }: Inventory): readonly Script[] {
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
 * Lists the steps of a recovery in order. The argument `chosen` is the recovery host, or undefined if it can be any
 * server.
 * Surviving hosts are reattached before lost hosts are removed. Removing a host updates its databases, and the Control
 * Plane finishes an update only when all of the database's hosts are up. New machines join after the removals.
 */
export function listRecoverySteps(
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
  /** Whether the recovery is expected to remove this host from the cluster. Other hosts keep their place in it. */
  const isRemoved = (host: Host) => !hasDisk(host) || (guide && host.mode === 'server');
  return [
    ...(['prepare', 'restore', 'rewrite', 'start'] as const).map((role) => step(role, null)),
    // With `rejoin: guide`, servers are removed and joined again, as in pgEdge's guide, instead of being reattached.
    ...(guide ? [] : servers.filter(hasDisk)).map((host) => step('reattach', host)),
    // Client hosts need a restart step only on systemd. On Swarm, phase 4 restarts them remotely.
    ...(swarm ? [] : intactClients).map((host) => step('client-restart', host)),
    ...others.map((host) => step('remove', host, isRemoved(host))),
    ...servers.filter(isNotRetired).map((host) => step('join', host, isRemoved(host))),
    ...clients
      .filter(isNotRetired)
      .flatMap((host) => [
        ...(newSwarm && hasDisk(host) ? [step('client-swarm', host)] : []),
        step('client-clear', host, isRemoved(host)),
        step('client-join', host, isRemoved(host)),
      ]),
    // Phase 1 normally keeps the Swarm, but may have to create an empty one. For that case, add an optional step in
    // which each client host joins the new Swarm.
    ...(swarm && !newSwarm ? intactClients : []).map((host) => step('client-swarm', host, false)),
    ...(intactClients.length > 0 ? [step('clients', null)] : []),
    // One run of re-add.sh adds back the database nodes of all hosts, so the step names no host.
    step('re-add', null, false),
    step('verify', null),
  ];
}

/** Builds a recovery step. `role` is the kind of script to run, and `target` is the host that it acts on, if any. */
function step(role: Role, target: Host | null, isExpected = true): Step {
  return { role, target: target?.id ?? null, when: isExpected ? 'always' : 'if-needed' };
}

function isNotRetired({ state }: Host): boolean {
  return state !== retired;
}

/** Whether a host may come back with its data and credentials. */
export function hasDisk({ state }: Pick<Host, 'state'>): boolean {
  return state !== retired && state !== 'replaced';
}
