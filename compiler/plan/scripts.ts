// Decides which scripts a plan has, where they run and in which order.

import { type Host, retired } from '../cluster/hosts.ts';
import type { Inventory } from '../inventory/schema.ts';
import type { Role, Script } from './ir.ts';
import { assignScriptPaths } from './names.ts';

/** A script whose place in the order is not known yet. */
type Unplaced = Pick<Script, 'role' | 'when'> & { readonly subject: Host; readonly host: Host };

/**
 * Lists the scripts of a plan in the order of execution.
 *
 * The Control Plane finishes a database update only when all of that database's hosts are up. Removing a host updates
 * its databases, so the surviving hosts are reattached first. New machines join after the removals, and the scripts
 * without a fixed position, such as backups and rollbacks, come last.
 */
export function planScripts(
  { hosts, orchestrator, recovery: { rejoin } }: Inventory,
  chosen: Host,
): readonly Script[] {
  const others = hosts.filter((host) => host !== chosen);
  const servers = others.filter(({ mode }) => mode === 'server');
  const clients = others.filter(({ mode }) => mode === 'client');
  const guide = rejoin === 'guide';
  const swarm = orchestrator === 'swarm';
  const newSwarm = swarm && chosen.state === 'replaced';
  const onRecoveryHost = (role: Role): Unplaced => ({
    role,
    subject: chosen,
    host: chosen,
    when: 'always',
  });
  const recovery: readonly Unplaced[] = [
    ...(['prepare', 'restore', 'rewrite', 'start'] as const).map(onRecoveryHost),
    // With `rejoin: guide`, servers are removed and joined again, as in pgEdge's guide, instead of being reattached.
    ...(guide ? [] : servers.filter(hasDisk)).map((host) => onHost('reattach', host, 'always')),
    // With Swarm, phase 4 restarts the client hosts remotely.
    ...(swarm ? [] : clients.filter(hasDisk)).map((host) =>
      onHost('client-restart', host, 'always'),
    ),
    ...others.map((host) => ({
      ...onHost('remove', host, isRemoved(host, guide) ? 'always' : 'if-needed'),
      host: chosen,
    })),
    ...servers
      .filter(mayReturn)
      .map((host) => onHost('join', host, isRemoved(host, guide) ? 'always' : 'if-needed')),
    ...clients.filter(mayReturn).flatMap((host) => planClientScripts(host, chosen, newSwarm)),
    ...(clients.some(hasDisk) ? [onRecoveryHost('clients')] : []),
    onRecoveryHost('verify'),
  ];
  const auxiliary: readonly Unplaced[] = [
    ...hosts
      .filter(({ mode }) => mode === 'server')
      .flatMap((host) =>
        (['snapshot', 'rehearse', 'install-timer'] as const).map((role) =>
          onHost(role, host, 'before'),
        ),
      ),
    ...[chosen, ...others.filter(mayReturn)].map((host) => onHost('undo', host, 'undo')),
    ...hosts
      .filter(mayReturn)
      .map((host) => ({ ...onHost('re-add', host, 'if-needed'), host: chosen })),
    ...hosts.filter(mayReturn).map((host) => onHost('promote', host, 'if-needed')),
    onHost('repair', chosen, 'if-needed'),
    // With systemd, Postgres accepts its superuser only from the database's own hosts, so every host gets these
    // scripts.
    ...(swarm ? [] : others.filter(mayReturn)).flatMap((host) => [
      onHost('verify-databases', host, 'if-needed'),
      onHost('repair', host, 'if-needed'),
    ]),
    // Phase 1 may have to create a new Swarm even if the inventory does not expect that. Client hosts must then join
    // it.
    ...(swarm && !newSwarm ? clients.filter(hasDisk) : []).map((host) =>
      onHost('client-swarm', host, 'if-needed'),
    ),
  ];
  return orderScripts(recovery, auxiliary);
}

function onHost(role: Role, host: Host, when: Script['when']): Unplaced {
  return { role, subject: host, host, when };
}

function planClientScripts(host: Host, chosen: Host, newSwarm: boolean): readonly Unplaced[] {
  const when = host.state === 'replaced' ? 'always' : 'if-needed';
  return [
    ...(newSwarm && hasDisk(host) ? [onHost('client-swarm', host, 'always')] : []),
    onHost('client-clear', host, when),
    { ...onHost('client-join', host, when), host: chosen },
  ];
}

function mayReturn({ state }: Host): boolean {
  return state !== retired;
}

/** Whether a host may come back with its data and credentials. */
export function hasDisk({ state }: Pick<Host, 'state'>): boolean {
  return state !== retired && state !== 'replaced';
}

/** Whether the plan expects to remove this host from the cluster, rather than to reattach it. */
function isRemoved(host: Host, guide: boolean): boolean {
  return !hasDisk(host) || (guide && host.mode === 'server');
}

function orderScripts(
  recovery: readonly Unplaced[],
  auxiliary: readonly Unplaced[],
): readonly Script[] {
  const all = [...recovery, ...auxiliary];
  const getOrder = (index: number) => (index < recovery.length ? index + 1 : null);
  const paths = assignScriptPaths(
    all.map(({ role, when, host, subject }, index) => ({
      order: getOrder(index),
      role,
      when,
      host: host.id,
      subject: subject.id,
    })),
  );
  const scripts = all.map(({ role, when, host, subject }, index) => ({
    path: paths[index] ?? '',
    order: getOrder(index),
    role,
    host,
    subject,
    when,
  }));
  // Works out the "Next:" line of each script. Going backwards, the following script has always been seen already.
  const next = new Map<string, string>();
  let expected: (typeof scripts)[number] | undefined;
  const same = new Map<Host, (typeof scripts)[number]>();
  for (const script of scripts.slice(0, recovery.length).reverse()) {
    // After an optional script, such as a removal, the "Next:" line also names the following optional script for the
    // same host, such as its join.
    const own = script.when === 'if-needed' ? same.get(script.subject) : undefined;
    const after = script.role === 'remove' ? expected : (own ?? expected);
    if (after !== undefined) {
      const back =
        own === undefined || own === after
          ? ''
          : `; if ${script.subject.id} comes back, first ${describeNext(own, script.host)}`;
      next.set(script.path, `${describeNext(after, script.host)}${back}`);
    }
    if (script.when === 'always') expected = script;
    else same.set(script.subject, script);
  }
  return scripts.map(({ host, subject, ...script }) => ({
    path: script.path,
    order: script.order,
    role: script.role,
    host: host.id,
    subject: subject.id,
    when: script.when,
    next: next.get(script.path) ?? closingAdvice[script.role] ?? '',
  }));
}

function describeNext({ path, host }: { readonly path: string; readonly host: Host }, here: Host) {
  return `${path}, ${host === here ? `here on ${host.id}` : `on ${host.id} (${host.addresses[0]})`}`;
}

const closingAdvice: Partial<Readonly<Record<Role, string>>> = {
  verify:
    'take a backup now (see before/), and keep plan-recovery/ until you no longer need the old data',
  're-add': 'resume writes, and run bash recover.sh to verify again',
  'verify-databases': 'on the recovery host, name these databases with --skip-verification',
  promote: 'continue with bash recover.sh',
  repair: 'continue with bash recover.sh',
  'client-swarm': 'run bash recover.sh on the recovery host',
  snapshot: 'keep a copy of the backup outside this cluster',
  rehearse: 'nothing',
  'install-timer': 'do the same on every other server; systemctl list-timers shows the schedule',
  undo: 'start the old cluster, or start a new recovery with bash recover.sh',
};
