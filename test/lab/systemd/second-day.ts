// A sudo user sets a cluster up with the last release, adds a server, upgrades plan, and updates the hosts.

import assert from 'node:assert/strict';
import { appendFile, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { applyEdits, modify } from 'jsonc-parser';
import { $ } from 'zx';
import { startBackupServer } from '../backup-server.ts';
import { type Host, joinHost, waitHealthy } from '../cluster.ts';
import { rootOf, run } from '../machines.ts';
import { createSpareServer } from './cluster.ts';
import type { Incident } from './operator.ts';
import { checkout, createWorkstation, type Workstation } from './workstation.ts';

const release = 'e8252dce';
const compile = 'plan compile inventory.json --no-lint';

export async function addServerAndUpgrade(incident: Incident): Promise<void> {
  const { cluster, servers, transcript, note } = incident;
  const [first] = servers;
  const spare = await createSpareServer(cluster);
  const hosts = [...servers, spare];
  const { target } = await startBackupServer({ ...cluster, hosts });
  const machines = hosts.map(({ machine }) => machine);
  const workstation = await createWorkstation(incident, machines);
  const { home, type, install } = workstation;
  const narrate = async (text: string) => {
    note(text);
    await appendFile(transcript, `# ${text}\n\n`);
  };
  for (const machine of machines) {
    await run(machine, ['bash', '-c', 'ln -sf /opt/etcd/etcd* /usr/local/bin/']);
  }

  await narrate(`Set up with ${release}`);
  const earlier = join(home, release);
  await $({ quiet: true })`git clone --shared --no-checkout ${checkout} ${earlier}`;
  await $({ cwd: earlier, quiet: true })`git checkout --detach ${release}`;
  await install(earlier);
  await type('plan --version');
  const recipient = /age1\w+/u.exec(await type('age-keygen -o backup.key'))?.[0] ?? '';
  const init = `plan init --from http://${first.machine.address}:3000`;
  const defaultPorts = Array<string>(8).fill('');
  await type(`${init} --cluster acme`, { answers: [...defaultPorts, target, '', recipient] });
  await type(compile);
  await packAndSetUp(workstation, servers);

  await narrate(`${spare.id} joins the cluster as a server`);
  await joinHost(cluster, first, spare);
  await waitHealthy(cluster, first, [...servers.map(({ id }) => id), spare.id]);
  const watch = `ssh ${first.machine.address} sudo bash ${installed(first, 'watch.sh')}`;
  assert.match(await type(watch, { status: 1 }), /unknown to this bundle \(host-4\)/u);

  await narrate('Upgrade plan');
  await install(checkout);
  await type('plan --version');
  await type(`${init} --check inventory.json`, { status: 1 });
  await narrate(`Add ${spare.id} to inventory.json in an editor, and update the hosts`);
  await addToInventory(join(home, 'inventory.json'), spare);
  await type(`${init} --check inventory.json`);
  await type(compile);
  await packAndSetUp(workstation, hosts);

  await narrate("The timer's own rehearsal runs the new scripts, and passes");
  for (const host of hosts) {
    for (const name of ['backup.sh', 'rehearse.sh', 'watch.sh']) {
      assert.equal(
        await readFile(join(rootOf(host.machine), installed(host, name)), 'utf8'),
        await readFile(join(home, 'acme/before', name), 'utf8'),
      );
    }
  }
  await type(`ssh ${first.machine.address} sudo systemctl start plan-acme-${first.id}@rehearse`);
  assert.match(await type(watch), /^OK: /mu);
}

const installed = ({ id }: Host, name: string) => `/usr/local/lib/plan-acme-${id}/before/${name}`;

async function packAndSetUp({ type }: Workstation, hosts: readonly Host[]): Promise<void> {
  const commands = (await type('plan pack acme')).match(/ssh .*set-up\.sh.*/gu) ?? [];
  assert.equal(commands.length, hosts.length);
  for (const command of commands) {
    assert.match(await type(command), /could be recovered today.*Monitoring reports OK: /su);
  }
}

async function addToInventory(file: string, { id, addresses, mode }: Host): Promise<void> {
  const text = await readFile(file, 'utf8');
  await writeFile(file, applyEdits(text, modify(text, ['hosts', -1], { id, addresses, mode }, {})));
}
