// Decides when a Swarm worker finds the revived manager. Left alone, it tries all managers at random, including
// the lost ones. If that takes more than 30 s, Swarm marks it as down and replaces its containers.

import type { Host } from './cluster.ts';
import { attempt, run, until } from './machines.ts';

const toAnyManager = ['OUTPUT', '--protocol', 'tcp', '--dport', '2377'];

/** Whichever manager the worker tries, it reaches this one. */
export async function pointAtManager(worker: Host, manager: Host): Promise<void> {
  const rule = [...toAnyManager, '--jump', 'DNAT', '--to-destination', manager.machine.address];
  await run(worker.machine, ['iptables', '--table', 'nat', '--insert', ...rule]);
}

/** Keeps the worker from all managers until this one has marked it as down. */
export async function delayWorker(worker: Host, manager: Host): Promise<void> {
  const rule = [...toAnyManager, '--jump', 'REJECT', '--reject-with', 'tcp-reset'];
  const inspect = ['docker', 'node', 'inspect', '--format={{.Status.State}}', worker.machine.name];
  await run(worker.machine, ['iptables', '--insert', ...rule]);
  await until(`Swarm to give up on ${worker.id}`, 300, async () => {
    const { stdout } = await attempt(manager.machine, inspect);
    return stdout.trim() === 'down' || null;
  });
  await run(worker.machine, ['iptables', '--delete', ...rule]);
}
