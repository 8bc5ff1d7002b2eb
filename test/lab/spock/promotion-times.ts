// Times a promotion that the operator has chosen, and the return of the primary that it has replaced.

import assert from 'node:assert/strict';
import { type DatabaseNode, queryInstance } from './databases.ts';
import type { Incident } from './incident.ts';

const secondsBetween = (from: number, to: number): string => ((to - from) / 1000).toFixed(1);

export async function recordPromotionTimes(
  { cluster, commands, nodes, record }: Incident,
  node: DatabaseNode,
  promotedHost: string,
): Promise<void> {
  const promotion = commands.find(({ command }) => command.includes('--promote'));
  const commits = nodes.find((one) => one.node === node)?.commits ?? [];
  const commit = promotion && commits.find(({ at }) => at > promotion.at);
  if (promotion !== undefined && commit !== undefined)
    await record(
      `${node.name} commits ${secondsBetween(promotion.at, commit.at)} s after --promote`,
    );

  const oldHost = node.host_ids.find((host) => host !== promotedHost) ?? assert.fail(node.name);
  const first = commands.find(({ host }) => host === oldHost) ?? assert.fail(oldHost);
  const ask = async (sql: string) => (await queryInstance(cluster, node, oldHost, sql))[0];
  const size = await ask('SELECT pg_size_pretty(pg_database_size(current_database()))');
  const streamsSince = await ask(
    "SELECT extract(epoch FROM backend_start) * 1000 FROM pg_stat_activity WHERE backend_type = 'walreceiver'",
  );
  const seconds = secondsBetween(first.at, Number(streamsSince));
  await record(
    `${node.name} on ${oldHost} (${size}) streams ${seconds} s after its host's first command`,
  );
}
