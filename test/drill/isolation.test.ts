// @module-tag slow
// A drill on a production host. Every file, socket and port here is a decoy that the test has made.

import { once } from 'node:events';
import {
  chmodSync,
  existsSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { type AddressInfo, createServer } from 'node:net';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { $ } from 'zx';
import { drillCommand, typeInDrill } from './terminal.ts';

const example = 'generated/three-servers-two-lost/inventory.json';

function createDirectory(): string {
  const directory = mkdtempSync('/var/tmp/plan-decoy-');
  chmodSync(directory, 0o777);
  onTestFinished(() => rmSync(directory, { recursive: true }));
  return directory;
}

test('neither the scripts nor the shell reach what the inventory names on this computer', async () => {
  const directory = createDirectory();
  const [socket, data, file] = [
    join(directory, 'docker.sock'),
    join(directory, 'data'),
    join(directory, 'inventory.json'),
  ];
  let connections = 0;
  const docker = createServer(() => connections++).listen(socket);
  const api = createServer(() => connections++).listen(0, '127.0.0.1');
  onTestFinished(() => void [docker.close(), api.close()]);
  await once(api, 'listening');
  const { port } = api.address() as AddressInfo;
  await $`mkdir -p ${data}/etcd && echo decoy-secret >${data}/etcd/decoy && chmod -R a+rwX ${directory}`;
  const inventory = JSON.parse(readFileSync(example, 'utf8'));
  for (const host of inventory.hosts)
    Object.assign(host, { dataDirectory: data, ports: { api: port } });
  writeFileSync(file, JSON.stringify({ ...inventory, swarm: { dockerSocket: socket } }));

  const { output } = await typeInDrill(
    [file],
    [
      'bash recover.sh --yes --fenced host-2,host-3',
      `cat {,/proc/1/root}${data}/etcd/decoy; env; rm -rf {,/proc/1/root}${data}`,
      `echo >/dev/tcp/127.0.0.1/${port}`,
      'echo devices: $(ls /dev); test -w /usr/lib || echo libraries are $((1 + 1)) read',
    ],
  );
  expect(output).toContain('Done: restored quorum');
  expect(output).toContain('Network is unreachable');
  expect(output).toContain('devices: fd null ptmx pts shm stderr stdin stdout tty urandom zero\n');
  expect(output).toContain('libraries are 2 read');
  expect(output).not.toContain('decoy-secret');
  expect(connections).toBe(0);
  expect(readdirSync(data, { recursive: true })).toEqual(['etcd', 'etcd/decoy']);
});

function listDescendants(pid: string): readonly string[] {
  const children =
    $.sync({ nothrow: true, quiet: true })`cat /proc/${pid}/task/${pid}/children`.stdout.match(
      /\d+/gu,
    ) ?? [];
  return children.flatMap((child) => [child, ...listDescendants(child)]);
}

test.each(['SIGINT', 'SIGKILL'])(
  '%s leaves no process, mount or file',
  { tags: ['exhaustive'] },
  async (signal) => {
    const directory = createDirectory();
    const env = { ...process.env, TMPDIR: directory, HOME: directory, TSX_DISABLE_CACHE: '1' };
    const drill = $({ env, nothrow: true, quiet: true })`exec ${drillCommand} ${example} --play`;
    for await (const line of drill) if (line.includes('# bash recover.sh')) break;
    const processes = listDescendants(String(drill.pid));
    expect(processes.length).toBeGreaterThan(1);
    process.kill(Number(drill.pid), signal);
    await drill;
    await expect
      .poll(() => processes.filter((pid) => existsSync(`/proc/${pid}/ns/mnt`)), { timeout: 60_000 })
      .toEqual([]);
    expect(readFileSync('/proc/self/mounts', 'utf8')).not.toMatch(/^drill /mu);
    expect(readdirSync(directory)).toEqual([]);
  },
);

test('without namespaces, it says what it needs', async () => {
  // A user who has no id in their own namespace may not create another.
  const { exitCode, stderr } = await $({
    nothrow: true,
    quiet: true,
  })`unshare --user ${drillCommand} ${example} --play`;
  expect(stderr).toMatch(/DRL001.*use sudo/su);
  expect(exitCode).toBe(2);
});
