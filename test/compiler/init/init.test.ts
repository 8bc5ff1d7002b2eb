// @module-tag slow
// `plan init` as people run it: against servers on this machine, and files.

import { spawn, spawnSync } from 'node:child_process';
import { mkdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { createServer, type RequestListener, type Server } from 'node:http';
import { createServer as createSecureServer } from 'node:https';
import { type AddressInfo, createServer as createTcpServer } from 'node:net';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest';
import { readApiFacts } from '../../../compiler/init/api.ts';
import { parseInventory } from '../../../compiler/inventory/parse.ts';
import { inventorySchema } from '../../../compiler/inventory/schema.ts';
import { unwrap } from '../../tools/unwrap.ts';
import { type Built, built } from '../built.ts';

let place = '';
let cli = '';
let plan: Built['plan'];
const servers: { close: () => unknown }[] = [];

beforeAll(() => {
  ({ place, cli, plan } = built());
  certificates(place);
});
afterAll(() => rmSync(place, { recursive: true }));
afterEach(() => {
  for (const server of servers.splice(0)) server.close();
});

/** A CA, a certificate of the server for 127.0.0.1 and one of the client. */
function certificates(folder: string): void {
  const run = (...args: readonly string[]) => {
    const ran = spawnSync('openssl', args, { cwd: folder, encoding: 'utf8' });
    if (ran.status !== 0) throw new Error(ran.stderr);
  };
  const key = ['-newkey', 'ec', '-pkeyopt', 'ec_paramgen_curve:P-256', '-nodes'];
  run(
    'req',
    '-x509',
    ...key,
    '-keyout',
    'ca.key',
    '-out',
    'ca.crt',
    '-subj',
    '/CN=ca',
    '-days',
    '2',
  );
  for (const name of ['server', 'client']) {
    run('req', ...key, '-keyout', `${name}.key`, '-out', `${name}.csr`, '-subj', `/CN=${name}`);
    writeFileSync(join(folder, `${name}.ext`), 'subjectAltName=IP:127.0.0.1\n');
    const signed = ['-CA', 'ca.crt', '-CAkey', 'ca.key', '-CAcreateserial', '-days', '2'];
    run(
      'x509',
      '-req',
      '-in',
      `${name}.csr`,
      '-out',
      `${name}.crt`,
      ...signed,
      '-extfile',
      `${name}.ext`,
    );
  }
}

const listed = {
  hosts: [1, 2, 3].map((n) => ({
    id: `host-${n}`,
    orchestrator: 'swarm',
    data_dir: '/data/cp',
    cohort: { type: 'swarm', member_id: `node${n}` },
    peer_addresses: [`10.0.0.${n}`],
    client_addresses: [`10.0.0.${n}`],
    status: { state: n === 3 ? 'unreachable' : 'healthy' },
    etcd_mode: 'server',
  })),
};

/** An API that remembers how it was asked. */
function api(
  asked: string[],
  answers: Readonly<Record<string, readonly [number, unknown]>>,
): RequestListener {
  return (request, response) => {
    asked.push(`${request.method} ${request.url}`);
    const [status, body] = answers[request.url ?? ''] ?? [404, { message: '404 page not found' }];
    response.writeHead(status, { 'content-type': 'application/json' });
    response.end(typeof body === 'string' ? body : JSON.stringify(body));
  };
}

const usual = {
  '/v1/hosts': [200, listed],
  '/v1/cluster': [200, { id: 'lab', status: { state: 'available' }, hosts: listed.hosts }],
  '/v1/version': [200, { version: 'v0.9.0' }],
} as const;

async function listening(server: Server): Promise<number> {
  servers.push(server);
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  return (server.address() as AddressInfo).port;
}

/** The program next to a server of this process. */
function running(args: readonly string[], env: Readonly<Record<string, string>> = {}) {
  return new Promise<{ status: number | null; stdout: string; stderr: string }>((resolve) => {
    const child = spawn(process.execPath, [cli, ...args], {
      cwd: place,
      env: { PATH: process.env.PATH ?? '', ...env },
    });
    let [stdout, stderr] = ['', ''];
    child.stdout.on('data', (chunk: Buffer) => {
      stdout += chunk.toString();
    });
    child.stderr.on('data', (chunk: Buffer) => {
      stderr += chunk.toString();
    });
    child.on('close', (status) => resolve({ status, stdout, stderr }));
  });
}

const read = (file: string): string => readFileSync(join(place, file), 'utf8');

/** The text with an answer for each question, as a person would give it. */
function answered(text: string): string {
  return text
    .replace(/"stack": "\?\?.*"/u, '"stack": "control-plane"')
    .replace(/\?\? on the host: docker inspect .*; default (\d+)\)/gu, '$1')
    .replace(/"\?\? .*null.*"/gu, 'null');
}

describe('from an API', () => {
  test('writes an inventory with open questions that, once answered, equals a hand-written one', async () => {
    const asked: string[] = [];
    const port = await listening(createServer(api(asked, usual)));
    const folder = join(place, 'from api');
    mkdirSync(folder);
    // A proxy of the environment must not be asked.
    const env = { http_proxy: 'http://127.0.0.1:1', HTTP_PROXY: 'http://127.0.0.1:1' };
    const ran = await running(
      ['init', '--from', `http://127.0.0.1:${port}`, '--out', 'from api/inventory.json'],
      env,
    );
    expect(ran).toMatchObject({ status: 0, stderr: '' });
    expect(asked.sort()).toEqual(['GET /v1/cluster', 'GET /v1/hosts', 'GET /v1/version']);
    expect(ran.stdout).toMatch(
      /^from api\/inventory\.json: written, 3 hosts, 14 open questions\nfrom api\/inventory\.schema\.json: written, for editors\n/u,
    );
    expect(ran.stdout).toMatch(
      /\n {2}from api\/inventory\.json:6:14: swarm\.stack: on a server host: docker ps --all/u,
    );
    expect(ran.stdout).toContain(': hosts[0].ports.etcdPeer, and 2 more like it: on the host: ');
    expect(ran.stdout).toMatch(
      /Answer the questions, then: plan compile 'from api\/inventory\.json'\n$/u,
    );
    expect(JSON.parse(read('from api/inventory.schema.json'))).toEqual(
      JSON.parse(JSON.stringify(inventorySchema())),
    );

    const compiled = plan(['compile', 'from api/inventory.json', '--no-lint']);
    expect(compiled.status).toBe(1);
    expect(compiled.stderr).toMatch(
      /inventory\.json:\d+:14: note\[INV063\]: before\.rsync is not answered yet\n(.*\n){3} {2}fix: Answer it: where the servers copy/u,
    );

    const text = answered(read('from api/inventory.json'));
    const { notes } = JSON.parse(text);
    expect(notes).toContain(`from http://127.0.0.1:${port} (Control Plane v0.9.0)`);
    const byHand = {
      cluster: 'lab',
      notes,
      swarm: { stack: 'control-plane' },
      hosts: [0, 1, 2].map((index) => ({
        id: `host-${index + 1}`,
        addresses: [`10.0.0.${index + 1}`],
        mode: 'server',
        dataDirectory: '/data/cp',
        ...(index === 2 ? { notes: 'It was unreachable when this was written.' } : {}),
      })),
    };
    const [own, hand] = [parseInventory(text, 'i'), parseInventory(JSON.stringify(byHand), 'i')];
    if (!own.ok || !hand.ok) throw new Error(JSON.stringify([own, hand]));
    expect(own.diagnostics).toEqual([]);
    expect(own.inventory).toEqual(hand.inventory);
  });

  test('--check reports how the cluster differs from an inventory', async () => {
    const hosts = listed.hosts.map(({ id, peer_addresses: addresses, data_dir: dataDirectory }) => {
      return { id, addresses, mode: 'server', dataDirectory, machineId: null };
    });
    const inventory = { cluster: 'lab', swarm: { stack: 'control-plane' }, hosts };
    writeFileSync(join(place, 'check.json'), JSON.stringify(inventory));
    const check = async (now: readonly unknown[]) => {
      const port = await listening(createServer(api([], { '/v1/hosts': [200, { hosts: now }] })));
      return running(['init', '--from', `http://127.0.0.1:${port}`, '--check', 'check.json']);
    };
    expect(await check(listed.hosts)).toEqual({
      status: 0,
      stdout:
        'check.json: no differences found\nCould not compare: ports.api, ports.etcdClient, ports.etcdPeer, service\n',
      stderr: '',
    });
    const [first, second, third] = listed.hosts;
    const moved = { peer_addresses: ['10.0.9.2'], client_addresses: [], data_dir: '/srv' };
    const changed = [
      first,
      { ...second, ...moved, etcd_mode: 'client' },
      { ...third, id: 'host-4' },
    ];
    const { status, stdout, stderr } = await check(changed);
    expect([status, stdout]).toEqual([1, expect.stringMatching(/^Could not compare: /u)]);
    expect(stderr.match(/(?<=error\[INIT006\]: ).*/gu)).toEqual([
      'host-4 is in the cluster but not in the inventory',
      'host-2: mode is client in the cluster but server in the inventory',
      'host-2: dataDirectory is /srv in the cluster but /data/cp in the inventory',
      'host-2: addresses[0] is 10.0.9.2 in the cluster but 10.0.0.2 in the inventory',
      'host-3 is no longer in the cluster',
    ]);
    expect(await check([])).toMatchObject({ status: 2, stdout: '' });
  });

  test.each([
    ['127.0.0.1', true],
    ['10.0.0.9', false],
  ])('an API whose host is listed with %s: its port is known is %s', async (address, direct) => {
    const hosts = listed.hosts.map((host, index) =>
      index === 0 ? { ...host, peer_addresses: [address], client_addresses: [] } : host,
    );
    const port = await listening(createServer(api([], { '/v1/hosts': [200, { hosts }] })));
    const url = new URL(`http://127.0.0.1:${port}`);
    const { facts } = unwrap(await readApiFacts({ url, certificates: {}, limit: 60_000 }));
    const want = direct ? port : undefined;
    expect(facts.hosts.map(({ apiPort }) => apiPort)).toEqual([want, undefined, undefined]);
  });

  test('works with client certificates, and says what is missing without them or over plain HTTP', async () => {
    const tls = { key: read('server.key'), cert: read('server.crt'), ca: read('ca.crt') };
    const options = { ...tls, requestCert: true, rejectUnauthorized: true, minVersion: 'TLSv1.3' };
    const port = await listening(
      createSecureServer({ ...options, minVersion: 'TLSv1.3' }, api([], usual)),
    );
    const from = ['init', '--from', `https://127.0.0.1:${port}`];
    const client = ['--cert', 'client.crt', '--key', 'client.key'];
    const ran = await running([...from, '--cacert', 'ca.crt', ...client, '--out', 'tls.json']);
    expect(ran).toMatchObject({ status: 0, stderr: '' });
    const { api: reached } = JSON.parse(read('tls.json'));
    expect(reached.scheme).toBe('https');
    expect(reached.clientKey).toMatch(/^\?\? .*docker inspect .*PGEDGE_HTTP__CLIENT_KEY/u);

    const bare = await running([...from, '--cacert', 'ca.crt', '--out', 'no.json']);
    expect(bare.status).toBe(2);
    expect(bare.stderr).toMatch(
      /INIT001.*\n.*only clients that have a certificate.*\n.*--cert FILE --key FILE/u,
    );
    const untrusted = await running([...from, ...client, '--out', 'no.json']);
    expect(untrusted.stderr).toMatch(/INIT001.*\n.*can be trusted.*\n.*--cacert FILE/u);
    const plain = await listening(createServer(api([], usual)));
    const wrong = await running([
      'init',
      '--from',
      `https://127.0.0.1:${plain}`,
      '--out',
      'no.json',
    ]);
    expect(wrong.stderr).toMatch(/INIT001.*\n.*\n.*use http:\/\/ instead of https:\/\//u);
    expect(wrong.stderr).not.toContain('openssl/');
  });

  test.each([
    ['of another certificate', 'client.crt', 'server.key', /does not match the certificate/u],
    ['that is encrypted', 'client.crt', 'encrypted.key', /is encrypted\n(.*\n)*.*openssl pkey/u],
    ['swapped with its certificate', 'client.key', 'client.crt', /files are swapped/u],
    ['that is incomplete', 'client.crt', 'cut.key', /cannot be read/u],
  ])('a key %s', (_, cert, key, want) => {
    const encrypt = ['pkey', '-in', 'client.key', '-aes256', '-passout', 'pass:x'];
    spawnSync('openssl', [...encrypt, '-out', 'encrypted.key'], { cwd: place });
    writeFileSync(join(place, 'cut.key'), read('client.key').replace(/\n.{20}/u, '\n'));
    const from = ['init', '--from', 'https://127.0.0.1:1', '--cert', cert, '--key', key];
    const ran = plan([...from, '--out', 'no.json']);
    expect(ran).toMatchObject({ status: 2, stdout: '' });
    expect(ran.stderr).toMatch(/^https:\/\/127\.0\.0\.1:1: error\[INIT001\]/u);
    expect(ran.stderr).toMatch(want);
  });

  test.each<readonly [string, readonly [number, unknown], RegExp]>([
    [
      'has not joined',
      [409, { name: 'cluster_not_initialized', message: 'this operation is invalid' }],
      /status 409: this operation is invalid.*\n.*has not joined.*\n.*Ask a host that has joined/u,
    ],
    ['fails', [500, { name: 'server_error', message: 'boom' }], /status 500: boom/u],
    ['is something else', [200, '<html>'], /it is not JSON/u],
    ['answers something else', [200, { ok: true }], /not the list of hosts/u],
    ['sends elsewhere', [302, ''], /status 302/u],
  ])('a host that %s', async (_, answer, want) => {
    const port = await listening(createServer(api([], { '/v1/hosts': answer })));
    const ran = await running(['init', '--from', `http://127.0.0.1:${port}`, '--out', 'no.json']);
    expect(ran).toMatchObject({ status: 2, stdout: '' });
    expect(ran.stderr).toMatch(want);
  });

  test('nothing is listening', () => {
    const ran = plan(['init', '--from', 'http://127.0.0.1:1', '--out', 'no.json']);
    expect(ran.status).toBe(2);
    expect(ran.stderr).toMatch(
      /INIT001\]: http:\/\/127\.0\.0\.1:1 cannot be reached: .*ECONNREFUSED/u,
    );
    expect(ran.stderr).toContain('--from-hosts');
  });

  test('times out if the API never answers, as without quorum', async () => {
    const server = createTcpServer(() => {});
    const port = await listening(server as Server);
    const url = new URL(`http://127.0.0.1:${port}`);
    const began = performance.now();
    const problem = await readApiFacts({ url, certificates: {}, limit: 500 });
    expect(performance.now() - began).toBeLessThan(20_000);
    expect(problem).toMatchObject({
      diagnostics: [
        {
          what: `${url.href}v1/hosts timed out after 0.5 s, although it accepted the connection`,
          why: 'The API hangs when etcd has no quorum.',
        },
      ],
    });
  });

  test('gives up on an endless response', async () => {
    const port = await listening(
      createServer((_, response) => {
        const more = () => {
          while (!response.destroyed && response.write('x'.repeat(1 << 20)));
        };
        response.on('drain', more);
        more();
      }),
    );
    const url = new URL(`http://127.0.0.1:${port}`);
    const problem = await readApiFacts({ url, certificates: {}, limit: 60_000 });
    expect(problem).toMatchObject({
      diagnostics: [{ what: expect.stringContaining('more than 16 MiB') }],
    });
  });

  test('asks one more question if only the host list is available', async () => {
    const port = await listening(createServer(api([], { '/v1/hosts': [200, listed] })));
    const ran = await running(['init', '--from', `http://127.0.0.1:${port}`, '--out', 'only.json']);
    expect(ran.status).toBe(0);
    expect(JSON.parse(read('only.json')).cluster).toMatch(/^\?\? choose a name/u);
  });
});

describe('from files', () => {
  test('combines an API response and a stack file', () => {
    writeFileSync(join(place, 'hosts.json'), `\ufeff${JSON.stringify(listed)}`);
    const services = [1, 2, 3].map(
      (n) =>
        `  host-${n}:\n    environment: {PGEDGE_HOST_ID: host-${n}, PGEDGE_DATA_DIR: /data/cp}\n    volumes: ['/data/cp:/data/cp']\n`,
    );
    writeFileSync(join(place, 'stack.yaml'), `services:\n${services.join('')}`);
    const args = [
      'init',
      '--from-hosts',
      'hosts.json',
      '--from-stack',
      'stack.yaml',
      '--cluster',
      'acme',
    ];
    const ran = plan([...args, '--out', 'both.json', '--json']);
    expect(ran.status).toBe(0);
    const { result } = JSON.parse(ran.stdout);
    expect(result).toMatchObject({ file: 'both.json', hosts: 3 });
    expect(result.questions).toHaveLength(5);
    const parsed = parseInventory(answered(read('both.json')), 'both.json');
    expect(parsed.diagnostics).toEqual([]);
  });

  test("another cluster's stack file is refused, and nothing is written", () => {
    writeFileSync(
      join(place, 'other.yaml'),
      'services:\n  a:\n    environment: {PGEDGE_HOST_ID: staging-1}\n',
    );
    const ran = plan([
      'init',
      '--from-hosts',
      'hosts.json',
      '--from-stack',
      'other.yaml',
      '--out',
      'no.json',
    ]);
    expect(ran.status).toBe(1);
    expect(ran.stderr).toContain(
      'error[INIT007]: other.yaml (staging-1) has no host in common with hosts.json (host-1 at 10.0.0.1, and 2 more)',
    );
    expect(() => read('no.json')).toThrow();
  });

  test('an invalid source is reported with its position, and nothing is written', () => {
    writeFileSync(join(place, 'broken.yaml'), 'services:\n  a: [1\n');
    const ran = plan([
      'init',
      '--from-stack',
      'broken.yaml',
      '--from-hosts',
      'broken.yaml',
      '--out',
      'no.json',
    ]);
    expect(ran.status).toBe(1);
    expect(ran.stderr).toMatch(/broken\.yaml: error\[INIT002\]: not JSON/u);
    expect(ran.stderr).toMatch(/looks like a stack file\. Use: --from-stack broken\.yaml\n/u);
    writeFileSync(join(place, 'page.json'), '<html>');
    const page = plan(['init', '--from-hosts', 'page.json', '--out', 'no.json']);
    expect(page.stderr).toMatch(/ fix: .* >NEW_FILE\n/u);
    expect(ran.stderr).toMatch(/broken\.yaml:3:1: error\[INIT003\]: invalid YAML/u);
    expect(() => read('no.json')).toThrow();
    expect(plan(['init', '--from-stack', 'nowhere.yaml', '--out', 'no.json']).status).toBe(2);
  });

  test('problems in the cluster itself are reported, and the inventory is still written', () => {
    const same = listed.hosts.map((host) => ({
      ...host,
      peer_addresses: ['10.0.0.1'],
      client_addresses: [],
    }));
    writeFileSync(join(place, 'same.json'), JSON.stringify({ hosts: same }));
    const ran = plan(['init', '--from-hosts', 'same.json', '--out', 'odd.json']);
    expect(ran.status).toBe(1);
    expect(ran.stderr).toContain('error[INV025]');
    expect(ran.stdout).toContain('odd.json: written');
  });
});

test('the example has comments and no open questions, and compiles', () => {
  const ran = plan(['init', '--example', '--out', 'example.json']);
  expect(ran).toMatchObject({ status: 0, stderr: '' });
  expect(ran.stdout).toMatch(/^example.json: written, 3 hosts, 0 open questions\n/u);
  expect(ran.stdout).toMatch(/\nEdit it, then: plan compile example.json\n$/u);
  expect(read('example.json')).toContain('  // ');
  const { ok, diagnostics } = parseInventory(read('example.json'), 'example.json');
  expect([ok, diagnostics]).toEqual([true, []]);
  expect(plan(['init', '--example', '--out', 'example.json']).stderr).toContain('INIT004');
});

describe('nothing is overwritten', () => {
  test('an existing file, a dangling symlink and an existing schema', () => {
    writeFileSync(join(place, 'hosts.json'), JSON.stringify(listed));
    const args = ['init', '--from-hosts', 'hosts.json', '--out'];
    mkdirSync(join(place, 'kept'));
    writeFileSync(join(place, 'kept/inventory.json'), 'mine');
    const ran = plan([...args, 'kept/inventory.json']);
    expect(ran.status).toBe(2);
    expect(ran.stderr).toContain('error[INIT004]: kept/inventory.json already exists');
    expect(read('kept/inventory.json')).toBe('mine');
    symlinkSync('elsewhere', join(place, 'kept/link.json'));
    expect(plan([...args, 'kept/link.json']).stderr).toContain('INIT004');
    writeFileSync(join(place, 'kept/inventory.schema.json'), 'mine too');
    expect(plan([...args, 'kept/new.json']).status).toBe(0);
    expect(read('kept/inventory.schema.json')).toBe('mine too');
  });

  test('an unwritable destination', () => {
    const ran = plan(['init', '--from-hosts', 'hosts.json', '--out', 'no such folder/i.json']);
    expect(ran.status).toBe(2);
    expect(ran.stderr).toContain('error[INIT005]');
  });
});

describe('usage', () => {
  test.each<readonly [string, readonly string[], RegExp]>([
    ['no source', [], /at least one of/u],
    ['an example from a file', ['--example', '--from-hosts', 'x'], /--example cannot be combined/u],
    ['no scheme', ['--from', 'host-1:3000'], /such as http:\/\/host-1:3000/u],
    ['no address', ['--from', 'host 1'], /such as http:\/\/host-1:3000/u],
    [
      'a path',
      ['--from', 'http://h:3000/v1/databases'],
      /takes only scheme, host and port, such as http:\/\/h:3000/u,
    ],
    ['a password', ['--from', 'http://a:b@h:3000'], /takes only scheme, host and port/u],
    ['certificates over http', ['--from', 'http://h', '--cacert', 'ca.crt'], /require an https/u],
    ['certificates for nothing', ['--from-hosts', 'x', '--cacert', 'ca.crt'], /require --from/u],
    ['half a pair', ['--from', 'https://h', '--cert', 'client.crt'], /used together/u],
    ['no such certificate', ['--from', 'https://h', '--cacert', 'nowhere'], /cannot be read/u],
    ['no certificate', ['--from', 'https://h', '--cacert', 'package.json'], /is not in PEM/u],
    ['a bad name', ['--from', 'http://h', '--cluster', 'A b'], /lower-case letters/u],
  ])('%s', (_, args, want) => {
    const ran = plan(['init', ...args, '--out', 'no.json']);
    expect(ran).toMatchObject({ status: 2, stdout: '' });
    expect(ran.stderr).toMatch(want);
  });
});
