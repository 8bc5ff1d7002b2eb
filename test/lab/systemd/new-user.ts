// Follows the manual's set-up page on a workstation, from installing the package to a passed rehearsal on
// every server. Only the download of etcd is replaced, because the lab has no internet access.

import assert from 'node:assert/strict';
import { appendFile, cp, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { $ } from 'zx';
import { fetchOffHostCopy, startBackupServer } from '../backup-server.ts';
import { rootOf, run, until } from '../machines.ts';
import type { Incident } from './operator.ts';
import { checkout, createWorkstation } from './workstation.ts';

export async function setUpAsNewUser(incident: Incident): Promise<void> {
  const { cluster, servers, transcript, note } = incident;
  const backupServer = await startBackupServer(cluster);
  const machines = servers.map(({ machine }) => machine);
  const { home, type, install } = await createWorkstation(incident, machines);
  const textfiles = '/var/lib/prometheus/node-exporter';
  await run(servers[0].machine, ['mkdir', '-p', textfiles]);

  const page = await readFile(join(checkout, 'templates/manual/set-up.md'), 'utf8');
  const commands = [...page.matchAll(/^ +```\n +(.*)$/gmu)].map(([, command = '']) => command);
  const [, download = '', keygen = '', init = '', compile = '', pack = ''] = commands;

  await install(checkout);
  await appendFile(transcript, `$ ${download}\n\n`);
  await cp(cluster.network.tools, join(home, /etcd-v[\w.-]+64/u.exec(download)?.[0] ?? ''), {
    recursive: true,
  });
  const recipient = /age1\w+/u.exec(await type(keygen))?.[0] ?? '';
  const defaultPorts = Array<string>(8).fill('');
  await type(
    init.replace('host-1', servers[0].machine.address).replace(' --from-stack stack.yaml', ''),
    { answers: [...defaultPorts, backupServer.target, '', recipient] },
  );
  await type(compile);
  const logins = (await type(pack)).match(/ssh .*set-up\.sh.*/gu) ?? [];
  assert.equal(logins.length, servers.length);
  for (const login of logins)
    assert.match(await type(login), /Monitoring reports OK: .* is set up/su);
  note('every server is set up');

  for (const host of servers) {
    const copy = await fetchOffHostCopy(backupServer, host, home);
    await $({
      cwd: home,
      quiet: true,
    })`age -d -i backup.key -o backup.tar ${copy} && tar -tf backup.tar snapshot.db`;
  }
  const metrics = join(rootOf(servers[0].machine), textfiles, 'plan.prom');
  await until('the metrics of the watch timer', 150, async () => {
    const text = await readFile(metrics, 'utf8').catch(() => '');
    return /^plan_rehearsal_success\{.*\} 1$/mu.test(text) || null;
  });
  await run(servers[1].machine, ['systemctl', 'start', 'plan-acme-host-2-watch.service']);
  note('the off-host copies open with the key, and the timer reports the rehearsal');
}
