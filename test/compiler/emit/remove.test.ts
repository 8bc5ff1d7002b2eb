// @module-tag slow
// The script that removes a host, run against a small Control Plane, etcdctl and Docker of our own.

import { execFile, execFileSync } from 'node:child_process';
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { createServer, type IncomingMessage } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { assessQuorum, listRecoveryCandidates } from '../../../compiler/cluster/quorum.ts';
import { createScriptEmitter } from '../../../compiler/emit/scripts/script.ts';
import { loadTemplates } from '../../../compiler/emit/templates.ts';
import { parseInventory } from '../../../compiler/inventory/parse.ts';
import { buildPlan } from '../../../compiler/plan/build.ts';

const file = 'generated/three-servers-two-lost/inventory.json';
const script = emitted();

/** What GET leaves out or rounds is only in the stored spec, which has other names for some things. */
const shown = {
  database_name: 'app',
  port: 0,
  memory: '8.6GB',
  cpus: '700m',
  nodes: [
    {
      name: 'n1',
      host_ids: ['host-1'],
      postgresql_conf: { archive_command: '' },
      backup_config: { repositories: [{ type: 'azure', azure_account: 'a' }, { type: 's3' }] },
    },
    { name: 'n2', host_ids: ['host-2'], source_node: 'n1' },
  ],
  database_users: [{ username: 'admin', db_owner: true }, { username: 'reader' }],
  services: [
    {
      service_id: 'mcp',
      host_ids: ['host-1', 'host-2'],
      config: { retries: 0, pipelines: [{ name: 'p' }] },
      connect_as: 'reader',
      database_connection: { target_nodes: ['n2', 'n1'] },
    },
  ],
};
const stored = {
  database_id: 'app',
  database_name: 'app',
  port: 0,
  patroni_port: null,
  memory: 8589934592,
  cpus: 0.7000000000000001,
  nodes: [
    {
      name: 'n1',
      host_ids: ['host-1'],
      postgres_version: '',
      memory: 0,
      postgresql_conf: { archive_command: '' },
      backup_config: {
        repositories: [
          { id: '', type: 'azure', azure_account: 'a', azure_key: 'secret-1', retention_full: 0 },
          { id: '', type: 's3', s3_key_secret: 'secret-2', retention_full: 0 },
        ],
      },
    },
    { name: 'n2', host_ids: ['host-2'], source_node: 'n1' },
  ],
  database_users: [
    { username: 'admin', password: 'secret-3', db_owner: true },
    { username: 'reader', password: 'secret-4' },
  ],
  services: [
    {
      service_id: 'mcp',
      host_ids: ['host-1', 'host-2'],
      config: {
        retries: 0,
        pipelines: [{ name: 'p', api_key: 'secret-5' }],
        init_token: 'secret-6',
      },
      connect_as: 'reader',
      database_connection: { target_nodes: ['n2', 'n1'] },
    },
  ],
};

interface Host {
  id: string;
  etcd_mode?: string;
  status: { state: string };
}

let place: string;
let world: ReturnType<typeof controlPlane>;

beforeEach(async () => {
  place = mkdtempSync(join(tmpdir(), 'remove-'));
  world = controlPlane();
  await world.listen();
  mkdirSync(join(place, 'data/plan-recovery/RUN'), { recursive: true });
  mkdirSync(join(place, 'tools'));
  writeFileSync(
    join(place, 'data/generated.config.json'),
    '{"etcd_username": "host-host-1", "etcd_password": "secret-0"}',
  );
  put('/database_specs/app', stored);
  put('/databases/app', { database_id: 'app', state: 'modifying' });
  writeFileSync(
    join(place, 'tools/etcdctl'),
    `#!/bin/bash
cd '${place}'
while [[ "$1" == --*-timeout ]]; do shift 2; done
case "$1 $2 $3" in
  'get --print-value-only plan-recovery') sed -n "s/^readonly PLAN='\\(.*\\)'/\\1-1/p" script ;;
  'get -w json') printf '{"kvs":[{"value":"%s"}]}' "$(base64 -w 0 "etcd/\${4//\\//_}")" ;;
  'member list '*) cat members ;;
  'member remove '*) sed -i "/$3/d" members ;;
  put*) cat >"etcd/\${2//\\//_}" ;;
  *) exit 1 ;;
esac
`,
    { mode: 0o755 },
  );
  writeFileSync(join(place, 'tools/docker'), `#!/bin/bash\necho "$*" >>'${place}/docker'\n`, {
    mode: 0o755,
  });
  const entries =
    'aa, started, host-1, https://h1:2380, https://h1:2379, false\n  b, unstarted, , ';
  writeFileSync(join(place, 'members'), `${entries}https://127.0.0.2:2380, , true\n`);
});

afterEach(() => {
  world.close();
  rmSync(place, { recursive: true });
});

function put(key: string, value: unknown): void {
  mkdirSync(join(place, 'etcd'), { recursive: true });
  writeFileSync(join(place, 'etcd', key.replaceAll('/', '_')), JSON.stringify(value));
}

function emitted(): string {
  const parsed = parseInventory(readFileSync(file, 'utf8'), file);
  const choice = parsed.ok && listRecoveryCandidates(parsed.inventory)[0];
  if (!parsed.ok || !choice) throw new Error(`${file} is not valid`);
  const plan = buildPlan(parsed.inventory, assessQuorum(parsed.inventory), choice);
  const removal = plan.scripts.find(({ role }) => role === 'remove');
  if (removal === undefined) throw new Error('no host is removed');
  return createScriptEmitter(plan, loadTemplates())(removal).text;
}

/** The API of host-1, and what was asked of it. Its hosts and its database can be changed by a test. */
function controlPlane() {
  const hosts: Host[] = [
    { id: 'host-1', etcd_mode: 'server', status: { state: 'healthy' } },
    { id: 'host-2', etcd_mode: 'server', status: { state: 'unreachable' } },
    { id: 'host-3', etcd_mode: 'server', status: { state: 'healthy' } },
  ];
  const database = {
    id: 'app',
    state: 'available',
    spec: structuredClone(shown) as typeof shown,
    instances: [{ host_id: 'host-1' }, { host_id: 'host-2' }],
  };
  const changes: string[] = [];
  const bodies: { spec: unknown }[] = [];
  const self = {
    hosts,
    database,
    changes,
    bodies,
    task: 'completed',
    refuses: 0,
    port: 0,
    free: 0,
    listen,
    close,
  };
  const change = (request: string, body: string) => {
    changes.push(request);
    if (self.refuses > 0) return [self.refuses, { name: 'refused', message: 'it says why' }];
    if (request.startsWith('POST')) {
      bodies.push(JSON.parse(body));
      if (self.task === 'completed') database.instances = [{ host_id: 'host-1' }];
      if (self.task === 'completed')
        database.spec = { ...shown, nodes: shown.nodes.slice(0, 1), services: [] };
    } else {
      hosts.splice(
        hosts.findIndex(({ id }) => request.endsWith(id)),
        1,
      );
    }
    return [200, hosts.some((host) => host.etcd_mode) ? { task: { task_id: 't' } } : {}];
  };
  const answer = (request: string, body: string) => {
    if (!request.startsWith('GET')) return change(request, body);
    if (request.endsWith('/v1/hosts')) return [200, { hosts }];
    if (request.endsWith('/v1/databases')) return [200, { databases: [{ id: 'app' }] }];
    if (request.endsWith('/tasks/t')) return [200, { status: self.task, error: 'no space left' }];
    return request.endsWith('/v1/databases/app') ? [200, database] : [404, {}];
  };
  const server = createServer(async (request, response) => {
    const [status, body] = answer(`${request.method} ${request.url}`, await text(request));
    response
      .writeHead(Number(status), { 'content-type': 'application/json' })
      .end(JSON.stringify(body));
  });
  const other = createServer();
  const start = (one: typeof server, address: string) =>
    new Promise<number>((done) => {
      one.listen(0, address, () => done((one.address() as AddressInfo).port));
    });
  async function listen() {
    self.port = await start(server, '127.0.0.1');
    self.free = await start(other, '127.0.0.2');
    other.close();
  }
  function close() {
    server.close();
  }
  return self;
}

async function text(request: IncomingMessage): Promise<string> {
  let all = '';
  for await (const part of request) all += part;
  return all;
}

/** Runs the script with its addresses, ports, data and tools moved to this test. */
async function run(...args: readonly string[]) {
  const plan = /^readonly PLAN='(.*)'$/mu.exec(script)?.[1];
  if (existsSync(join(place, 'data/plan-recovery/RUN'))) {
    mkdirSync(join(place, `data/plan-recovery/${plan}-1`));
    rmSync(join(place, 'data/plan-recovery/RUN'), { recursive: true });
  }
  const moved = script
    .replaceAll("'192.168.104.2' 3000 2379 2380", `'127.0.0.2' ${world.free}`)
    .replaceAll('192.168.104.1:3000', `127.0.0.1:${world.port}`)
    .replaceAll('192.168.104.2:3000', `127.0.0.2:${world.free}`)
    .replaceAll('192.168.104.', '127.0.0.')
    .replaceAll('/data/pgedge/control-plane', join(place, 'data'))
    .replace("PATH='", `PATH='${join(place, 'tools')}:`);
  writeFileSync(join(place, 'script'), moved);
  return new Promise<{ status: number; output: string; state: string }>((done) => {
    const child = execFile('bash', [join(place, 'script'), ...args], (error, stdout, stderr) => {
      const left = readdirSync('/dev/shm').filter((name) => name.startsWith(`plan.${child.pid}`));
      expect(left).toEqual([]);
      expect(stdout + stderr).not.toContain('secret');
      done({
        status: error === null ? 0 : Number(error.code),
        output: stdout + stderr,
        state: join(place, `data/plan-recovery/${plan}-1`),
      });
    });
  });
}

const update = 'POST /v1/databases/app?remove_host=host-2';
const removal = 'DELETE /v1/hosts/host-2';

test('the database leaves the host with all that GET hides, then the record goes', async () => {
  const looked = await run();
  expect(looked).toMatchObject({ status: 3 });
  expect(world.changes).toEqual([]);

  const { status, output, state } = await run('--apply');
  expect(output).toContain('Done.');
  expect(status).toBe(0);
  expect(world.changes).toEqual([update, removal]);
  expect(readFileSync(join(place, 'docker'), 'utf8')).toContain('--replicas 0');
  expect(world.bodies[0]?.spec).toMatchObject({
    port: 0,
    memory: '8589934592',
    cpus: '700m',
    nodes: [
      {
        name: 'n1',
        postgresql_conf: { archive_command: '' },
        backup_config: {
          repositories: [
            { type: 'azure', azure_key: 'secret-1' },
            { type: 's3', s3_key_secret: 'secret-2' },
          ],
        },
      },
    ],
    database_users: [{ password: 'secret-3' }, { password: 'secret-4' }],
    services: [
      {
        host_ids: ['host-1'],
        config: { retries: 0, pipelines: [{ name: 'p', api_key: 'secret-5' }] },
        database_connection: { target_nodes: ['n1'] },
      },
    ],
  });
  // An empty text is refused, and a first token that is sent again, too.
  expect(JSON.stringify(world.bodies[0])).not.toMatch(
    /"postgres_version"|"id":""|init_token|host-2/u,
  );
  expect(readFileSync(join(place, 'members'), 'utf8')).not.toContain('127.0.0.2');
  const kept = readFileSync(join(state, 'specs/app'), 'utf8');
  expect(JSON.parse(kept).spec).toEqual(shown);

  expect(await run('--apply')).toMatchObject({
    status: 0,
    output: expect.stringContaining('Done already'),
  });
  expect(world.changes).toHaveLength(2);

  // It has joined again, and is lost again.
  world.hosts.push({ id: 'host-2', etcd_mode: 'server', status: { state: 'unreachable' } });
  expect(await run('--apply')).toMatchObject({ status: 0 });
  expect(world.changes).toEqual([update, removal, removal]);
});

test('a host that runs is not removed', async () => {
  world.free = world.port;
  const server = createServer((_, answer) => answer.end('{}')).listen(world.port, '127.0.0.2');
  const { status, output } = await run('--apply');
  server.close();
  expect(output).toContain('host-2 runs, and serves a cluster');
  expect(status).toBe(78);
  expect(world.changes).toEqual([]);
});

test('a database that is also on another lost host: named, and left by both in one update', async () => {
  Object.assign(world.hosts[2] ?? {}, { status: { state: 'unreachable' } });
  world.database.instances.push({ host_id: 'host-3' });
  const { status, output } = await run('--apply');
  expect(output).toContain('database app is also on host-3');
  expect(output).toContain('add --also host-3');
  expect(status).toBe(78);
  expect(await run('--apply', '--also', 'host-3')).toMatchObject({ status: 0 });
  expect(world.changes).toEqual([`${update}&remove_host=host-3`, removal]);
});

test('a database that is only on hosts that are gone, or has a service of 0.7: 78 before any change', async () => {
  world.database.spec.services = shown.services.map((service) => ({ ...service, connect_as: '' }));
  put('/database_specs/app', { ...stored, services: [{ ...stored.services[0], connect_as: '' }] });
  const service = await run('--apply');
  expect(service.output).toContain('add --connect-as USER: admin or reader');
  world.database.spec.nodes = shown.nodes.slice(1);
  const only = await run('--apply');
  expect(only.output).toContain('database app is only on hosts that are gone');
  expect([service.status, only.status]).toEqual([78, 78]);
  expect(world.changes).toEqual([]);
});

test('Control Plane 0.6: refused with databases on the host, and removed without', async () => {
  for (const host of world.hosts) delete host.etcd_mode;
  const { status, output } = await run('--apply');
  expect(output).toContain('cannot leave a host before Control Plane 0.7');
  expect(status).toBe(78);
  world.database.instances = [];
  world.database.spec = { ...shown, nodes: shown.nodes.slice(0, 1), services: [] };
  expect(await run('--apply')).toMatchObject({ status: 0 });
  expect(world.changes).toEqual([removal]);
});

test('an update that fails stops before the removal, and the next run repeats it', async () => {
  world.task = 'failed';
  const { status, output } = await run('--apply');
  expect(output).toContain('failed no space left');
  expect(status).toBe(1);
  world.task = 'completed';
  expect(await run('--apply')).toMatchObject({ status: 0 });
  expect(world.changes).toEqual([update, update, removal]);
});

test('a change that never ends: 75 with the way out, which releases the database', async () => {
  world.refuses = 409;
  const { status, output } = await run('--apply');
  expect(output).toContain('add --release DATABASE');
  expect(status).toBe(75);
  world.refuses = 0;
  expect(await run('--apply', '--release', 'app')).toMatchObject({ status: 0 });
  expect(readFileSync(join(place, 'etcd/_databases_app'), 'utf8')).toContain('"state":"failed"');
});

test('phase 8 names the databases that have left a host', () => {
  mkdirSync(join(place, 'specs'));
  const spec = { ...shown, nodes: shown.nodes.slice(0, 1) };
  writeFileSync(join(place, 'specs/app'), JSON.stringify({ spec: shown }));
  writeFileSync(join(place, 'specs/same'), JSON.stringify({ spec }));
  writeFileSync(join(place, 'now'), JSON.stringify({ spec }));
  const bash = `set -eu; S='${place}'; say() { echo "$1"; }; ask() { cat '${place}/now'; }
    . templates/functions/7-api.sh; say_moved http://api`;
  expect(execFileSync('bash', ['-c', bash], { encoding: 'utf8' })).toMatch(
    /^Database app has left host-2\. .*\n$/u,
  );
});
