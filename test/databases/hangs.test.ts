// @module-tag slow
// Interrupts and finishes scripts, more at once than there are processors. PLAN_RUNS=300 hunts for a rare hang.

import { setTimeout as sleep } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { $ } from 'zx';
import { createRandom } from '../tools/random.ts';
import { setHostState } from './cluster.ts';
import { expectExit, startHost } from './host.ts';

const batchSize = 6;
const batches = Array.from(
  { length: Math.ceil(Number(process.env.PLAN_RUNS ?? 12) / batchSize) },
  (_, index) => index,
);
const limitSeconds = 180;

/** A terminal signals the whole process group, and `kill` only the script. */
const endings = {
  'no signal': { statuses: [0], send: () => true },
  'a hangup': { statuses: [0], send: (pid: number) => process.kill(pid, 'SIGHUP') },
  'Ctrl-C': { statuses: [0, 130], send: (pid: number) => process.kill(-pid, 'SIGINT') },
  kill: { statuses: [0, 143], send: (pid: number) => process.kill(pid, 'SIGTERM') },
};

async function runRemoval(seed: number): Promise<void> {
  const { pick, below } = createRandom(seed);
  const ending = pick('ending', [
    'no signal',
    'a hangup',
    'Ctrl-C',
    'Ctrl-C',
    'kill',
    'kill',
  ] as const);
  const { cluster, launch } = await startHost();
  setHostState(cluster, 'host-3', 'unreachable');
  cluster.progress = { n1: { n3: 900, n2: 1 }, n2: { n3: 900, n1: 2 } };
  const { result, getPid, untilPrinted } = launch('remove-host-3', '--apply');
  const waitForExit = (ms: number) => Promise.race([result, sleep(ms, undefined, { ref: false })]);
  await untilPrinted('5-remove.sh');
  if ((await waitForExit(below('delay', 10_000))) === undefined) {
    try {
      endings[ending].send(getPid());
    } catch {
      // It has just exited.
    }
  }
  const ended = await waitForExit(limitSeconds * 1000);
  if (ended === undefined) {
    const processes = await $({
      nothrow: true,
    })`ps --forest -o pid,stat,wchan:20,args --sid ${getPid()}`;
    process.kill(-getPid(), 'SIGKILL');
    throw new Error(`run ${seed} hangs after ${ending}:\n${processes}`);
  }
  expect(endings[ending].statuses, `run ${seed}, ${ending}:\n${ended.output}`).toContain(
    ended.status,
  );
}

test.each(batches)('every script of batch %i exits', async (batch) => {
  const runs = Array.from({ length: batchSize }, (_, index) =>
    runRemoval(batch * batchSize + index),
  );
  const failures = (await Promise.allSettled(runs)).flatMap((run) =>
    run.status === 'rejected' ? String(run.reason) : [],
  );
  expect(failures.join('\n')).toBe('');
});

// If bash misses the end of a job, it waits for as long as it has any child.
test('a script has no child between its commands', async () => {
  const { call } = await startHost();
  const listChildren = 'read -r pids </proc/$$/task/$$/children || true; info "children: [$pids]"';
  expectExit(await call('repair', listChildren), 0, 'children: []');
});

test('no subshell of a job keeps working after the script has been terminated', async () => {
  const { call } = await startHost();
  const job = '(: "$(command sleep 1; kill $$; command sleep 10; info late)") & wait';
  const result = await call('repair', job);
  expectExit(result, 143, 'Interrupted');
  expect(result.output).not.toMatch(/ late$|ERROR/mu);
});
