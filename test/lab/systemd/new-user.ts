// Follows the manual's set-up page on a workstation, from installing the package to a passed rehearsal on
// every server. Only the download of etcd is replaced, because the lab has no internet access.

import assert from 'node:assert/strict';
import { appendFile, cp, mkdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { $ } from 'zx';
import { fetchOffHostCopy, startBackupServer } from '../backup-server.ts';
import { type Machine, outside, rootOf, run, until } from '../machines.ts';
import type { Incident } from './operator.ts';

const checkout = fileURLToPath(new URL('../../../', import.meta.url));

export async function setUpAsNewUser(incident: Incident): Promise<void> {
  const { cluster, servers, transcript, note } = incident;
  const home = join(cluster.network.state.directory, 'workstation');
  await mkdir(join(home, 'bin'), { recursive: true });
  const backupServer = await startBackupServer(cluster);
  await allowLogins(
    home,
    servers.map(({ machine }) => machine),
  );
  const textfiles = '/var/lib/prometheus/node-exporter';
  await run(servers[0].machine, ['mkdir', '-p', textfiles]);

  /** Runs a command on a terminal, and types the answers. */
  async function type(command: string, answers: readonly string[] = []): Promise<string> {
    const shell = 'cd "$1" && PATH="$1/bin:$PATH" TERM=dumb exec script -qefc "$2" /dev/null';
    const stdin = answers.map((answer) => `${answer}\n`).join('');
    const argv = ['bash', '-c', shell, 'workstation', home, command];
    const ran = await outside(cluster.network, argv, {
      stdin,
      env: { PATH: process.env.PATH ?? '' },
      timeout: 900,
    });
    const output = ran.stdout.replaceAll('\r', '');
    await appendFile(transcript, `$ ${command}\n${output}\n`);
    assert.equal(ran.status, 0, `${command}\n${output}`);
    return output;
  }

  const page = await readFile(join(checkout, 'templates/manual/set-up.md'), 'utf8');
  const commands = [...page.matchAll(/^ +```\n +(.*)$/gmu)].map(([, command = '']) => command);
  const [install = '', download = '', keygen = '', init = '', compile = '', pack = ''] = commands;

  const env = { ...process.env, npm_config_prefix: home, npm_config_pack_destination: home };
  const inHome = install.replace('$(npm pack', `${home}/$(npm pack`);
  const installed = await $({ cwd: checkout, env, quiet: true })`bash -c ${inHome}`;
  await appendFile(transcript, `$ ${install}\n${installed.stdout}\n$ ${download}\n\n`);
  await cp(cluster.network.tools, join(home, /etcd-v[\w.-]+64/u.exec(download)?.[0] ?? ''), {
    recursive: true,
  });
  const recipient = /age1\w+/u.exec(await type(keygen))?.[0] ?? '';
  const defaultPorts = Array<string>(8).fill('');
  await type(
    init.replace('host-1', servers[0].machine.address).replace(' --from-stack stack.yaml', ''),
    [...defaultPorts, backupServer.target, '', recipient],
  );
  await type(compile);
  const logins = (await type(`${pack} --user root`)).match(/ssh root@.*/gu) ?? [];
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

/** Starts an SSH server on each machine, and gives the workstation an ssh that has a key for them. */
async function allowLogins(home: string, machines: readonly Machine[]): Promise<void> {
  const key = join(home, 'id_ed25519');
  await $({ quiet: true })`ssh-keygen -t ed25519 -N '' -f ${key}`;
  const knownHosts = join(home, 'known_hosts');
  for (const machine of machines) {
    await cp(`${key}.pub`, join(rootOf(machine), 'root/.ssh/authorized_keys'));
    await writeFile(join(rootOf(machine), 'etc/shells'), '/bin/bash\n');
    const { stdout } = await run(machine, ['dropbearkey', '-t', 'ed25519', '-f', '/root/host-key']);
    await appendFile(knownHosts, `${machine.address} ${/^ssh-ed25519 \S+/mu.exec(stdout)?.[0]}\n`);
    await run(machine, ['systemd-run', 'dropbear', '-F', '-s', '-r', '/root/host-key']);
  }
  const options = `-F /dev/null -i '${key}' -o UserKnownHostsFile='${knownHosts}'`;
  await writeFile(join(home, 'bin/ssh'), `#!/bin/sh\nexec /usr/bin/ssh ${options} "$@"\n`, {
    mode: 0o755,
  });
}
