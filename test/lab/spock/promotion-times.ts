// Times a promotion that the operator has chosen, and the return of the primary that it has replaced.

import assert from 'node:assert/strict';
import type { Cluster } from '../cluster.ts';
import { type DatabaseNode, queryInstance, runScript } from './databases.ts';
import type { Incident } from './incident.ts';

const secondsBetween = (from: number, to: number): string => ((to - from) / 1000).toFixed(1);

/** Makes a node's instances larger, with a database of which Spock knows nothing. */
export async function addBallast(
  cluster: Cluster,
  node: DatabaseNode,
  megabytes: number,
): Promise<void> {
  await runScript(
    cluster,
    node,
    `DROP DATABASE IF EXISTS ballast;
    CREATE DATABASE ballast;
    \\connect ballast
    CREATE TABLE filler AS SELECT repeat(md5(n::text), 33) FROM generate_series(1, ${megabytes * 900}) AS n;
    VACUUM FREEZE filler;
    CHECKPOINT;`,
  );
}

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
  const size = await ask('SELECT pg_size_pretty(sum(pg_database_size(oid))) FROM pg_database');
  const streamsSince = await ask(
    "SELECT extract(epoch FROM backend_start) * 1000 FROM pg_stat_activity WHERE backend_type = 'walreceiver'",
  );
  // A new copy writes every file again, and pg_rewind only those that may have changed.
  const hasKeptData = await ask(
    `SELECT (pg_stat_file('base/' || oid || '/1259')).modification < to_timestamp(${first.at / 1000})
    FROM pg_database WHERE datname = 'template0'`,
  );
  const outcome =
    streamsSince === undefined
      ? 'does not stream'
      : `streams ${secondsBetween(first.at, Number(streamsSince))} s after its host's first command`;
  await record(
    `${node.name} on ${oldHost} (${size}, ${hasKeptData === 't' ? 'kept' : 'copied afresh'}) ${outcome}`,
  );
}
