// Applications that keep writing, and remember each commit that was acknowledged.

import { spawn } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Cluster } from '../cluster.ts';
import {
  attemptScript,
  buildPsqlCommand,
  clientEnvironment,
  type DatabaseNode,
} from './databases.ts';

export type Commit = { readonly id: string; readonly at: number };

export type Writer = { readonly stop: () => Promise<void> };

/** The load of a database that has no table but `writes`. */
export const plainLoad = 'INSERT INTO writes VALUES (gen_random_uuid()) RETURNING id';

/** Commits twice a second until it is stopped. `load` is a statement that returns the id of a new row of `writes`. */
export function startWriter(
  cluster: Cluster,
  node: DatabaseNode,
  commits: Commit[],
  load = plainLoad,
): Writer {
  const argv = [
    '--target',
    String(cluster.network.pid),
    '--net',
    ...buildPsqlCommand(cluster, node),
  ];
  const env = { PATH: process.env.PATH, ...clientEnvironment };
  let running = true;
  let disconnect = (): unknown => undefined;
  const finished = (async () => {
    while (running) {
      const psql = spawn('nsenter', argv, { env, stdio: ['pipe', 'pipe', 'ignore'] });
      disconnect = () => psql.kill();
      // psql exits without reading its input when it cannot connect.
      psql.stdin.on('error', () => {});
      psql.stdin.end(`${load} \\watch 0.5\n`);
      for await (const id of createInterface(psql.stdout)) {
        if (id !== '') commits.push({ id, at: Date.now() });
      }
      await sleep(500);
    }
  })();
  const stop = (): Promise<void> => {
    running = false;
    disconnect();
    return finished;
  };
  return { stop };
}

/** Inserts a row on one node after another. After a failure, and for every third reply, it sends the same row again. */
export function startRetryingWriter(
  cluster: Cluster,
  nodes: readonly { readonly node: DatabaseNode; readonly commits: Commit[] }[],
): Writer {
  let running = true;
  let id = randomUUID();
  let replies = 0;
  const finished = (async () => {
    while (running) {
      for (const { node, commits } of nodes) {
        const sql = `WITH session AS (INSERT INTO shop.sessions VALUES ('${id}', 'load') ON CONFLICT DO NOTHING)
          INSERT INTO writes VALUES ('${id}') ON CONFLICT DO NOTHING`;
        const { status } = await attemptScript(cluster, node, sql);
        if (status !== 0) continue;
        replies += 1;
        if (replies % 3 === 1) continue;
        commits.push({ id, at: Date.now() });
        id = randomUUID();
      }
      await sleep(3000);
    }
  })();
  const stop = (): Promise<void> => {
    running = false;
    return finished;
  };
  return { stop };
}
