// Verifies that a command which refuses to run explains why and leaves its host unchanged.

import type { Host } from './cluster.ts';
import { run } from './machines.ts';
import type { ScriptRun } from './operator.ts';

/**
 * Runs `command`, which must print an error and everything in `expected`.
 *
 * @returns the error line.
 */
export async function verifyRefusal(
  host: Host,
  expected: readonly (string | RegExp)[],
  command: () => Promise<ScriptRun>,
): Promise<string> {
  const before = await describeHost(host);
  const { output, path } = await command();
  const error = /ERROR: .*/u.exec(output)?.[0];
  if (error === undefined) throw new Error(`${path} printed no error:\n${output}`);
  const missing = expected.filter((text) =>
    typeof text === 'string' ? !output.includes(text) : !text.test(output),
  );
  if (missing.length > 0) throw new Error(`${path} omits ${missing.join(', ')}:\n${output}`);
  const after = await describeHost(host);
  if (before !== after) throw new Error(`${path} changed ${host.id}:\n${before}\n--\n${after}`);
  return `refused without a change: ${error}`;
}

/** Lists data files, containers and Swarm membership. A running etcd writes to member/ by itself. */
async function describeHost({ machine, dataDirectory }: Host): Promise<string> {
  const script = `cd "$1"
find . -path ./plan-recovery -prune -o -type d -printf '%i %p\\n' | sort
find . -path ./plan-recovery -prune -o ! -path '*/member/*' -type f -exec sha256sum {} + | sort
docker ps --all --quiet
find /var/lib/docker/swarm -name swarm-root-ca.crt -exec sha256sum {} +`;
  return (await run(machine, ['sh', '-ec', script, 'sh', dataDirectory])).stdout;
}
