// A real database on the systemd machines: Postgres under Patroni, created by the Control Plane.

import assert from 'node:assert/strict';
import { ask, type Host, mustAnswer, settleCluster } from '../cluster.ts';
import { attempt, until } from '../machines.ts';
import { postgresPrefix } from './machines.ts';
import type { Incident } from './operator.ts';

const password = 'lab';

type NodeSpec = {
  readonly name: string;
  readonly host_ids: readonly string[];
  readonly port?: number;
  readonly patroni_port?: number;
};

/** Creates the database `shop`. The first host of a node starts as its primary. */
export async function createDatabase(
  { cluster, servers: [first] }: Incident,
  nodes: readonly NodeSpec[],
): Promise<void> {
  assert(
    postgresPrefix !== undefined && process.env.PLAN_LAB_CONTROL_PLANE !== undefined,
    'this scenario needs PLAN_LAB_CONTROL_PLANE and PLAN_LAB_POSTGRES',
  );
  const spec = {
    database_name: 'shop',
    port: 5432,
    patroni_port: 8888,
    database_users: [
      { username: 'admin', password, db_owner: true, attributes: ['LOGIN', 'SUPERUSER'] },
    ],
    postgresql_conf: { shared_buffers: '32MB', 'spock.failover_slots_database': 'shop' },
    nodes,
  };
  await mustAnswer(cluster, first, 'POST', '/v1/databases', [200], { id: 'shop', spec });
  await until('the database', 400, async () => {
    const { body, text } = await ask(cluster, first, 'GET', '/v1/databases/shop');
    const state = (body as { readonly state?: string } | null)?.state;
    assert.notEqual(state, 'failed', text);
    return state === 'available' || null;
  });
  await settleCluster(cluster);
}

/** The result of a statement on the instance of a host, or null if it failed. */
export const runSql = (host: Host, sql: string, port = 5432): Promise<string | null> =>
  runSqlOnAny(host, [host], sql, port);

/** The same for a client on one host that tries a list of hosts. */
export async function runSqlOnAny(
  { machine }: Host,
  hosts: readonly Host[],
  sql: string,
  port = 5432,
): Promise<string | null> {
  const addresses = hosts.map((host) => host.machine.address).join();
  const connection = `host=${addresses} port=${port} dbname=shop user=admin connect_timeout=3`;
  const psql = [`${postgresPrefix}/bin/psql`, '-Atc', sql, connection];
  const { status, stdout } = await attempt(machine, psql, { env: { PGPASSWORD: password } });
  return status === 0 ? stdout.trim() : null;
}
