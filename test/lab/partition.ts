// A network partition between hosts that all keep running, and that clients on either side can still reach.

import { type Machine, run } from './machines.ts';

/**
 * Cuts one machine off from the others. Returns the function that reconnects it once the others have lost power, and
 * with it their routes.
 */
export async function cutOff(
  alone: Machine,
  others: readonly Machine[],
): Promise<() => Promise<void>> {
  const setRoute = (action: 'add' | 'delete', from: Machine, to: Machine) =>
    run(from, ['ip', 'route', action, 'blackhole', to.address]);
  await Promise.all(
    others.flatMap((other) => [setRoute('add', alone, other), setRoute('add', other, alone)]),
  );
  return async () => {
    for (const other of others) await setRoute('delete', alone, other);
  };
}
