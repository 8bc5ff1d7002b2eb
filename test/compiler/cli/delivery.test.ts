// @module-tag slow
// The commands that plan pack prints, run with stand-ins for ssh and sudo.

import { spawnSync } from 'node:child_process';
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import { formatDeliveryCommands } from '../../../compiler/cli/delivery.ts';
import { loadTemplates } from '../../../compiler/emit/templates.ts';
import { type Packed, packBundle } from '../../../compiler/pack/pack.ts';
import { emitBundle } from '../../../compiler/pipeline/assemble.ts';
import { buildPlan } from '../../../compiler/plan/build.ts';
import { writeBundle } from '../../tools/write-bundle.ts';
import { inventoryOf, inventoryText, type World } from '../inventories.ts';

const place = mkdtempSync(join(tmpdir(), 'plan-delivery-'));
afterAll(() => rmSync(place, { recursive: true }));

async function pack(name: string, world: World): Promise<Packed> {
  const directory = join(place, name);
  const plans = buildPlan(inventoryOf(world));
  await writeBundle(directory, emitBundle(plans, inventoryText(world), loadTemplates()));
  const { result } = await packBundle(directory, { out: null, key: null, progress: () => {} });
  if (result === null) throw new Error(`${name} was not packed`);
  return result;
}

const calm = await pack("it's calm", { servers: ['-'], clients: ['-'] });
const incident = await pack('incident', { servers: ['alive', 'returning', 'gone'] });

const listCommands = (packed: Packed, user: string | null) =>
  formatDeliveryCommands(packed, user).filter((line) => line.startsWith('  '));

/** Like the real ones, sudo needs a terminal for its password, and a terminal cannot carry an archive. */
const standIns = `
ssh() (
  if [[ "$1" == -t ]]; then export terminal=yes; exec </dev/null; shift; fi
  cd home && umask 077 && bash -c "$2"
)
sudo() {
  [[ -n "\${terminal:-}" ]] || return 1
  if [[ "$1" == bash ]]; then echo "as root: $*"; else "$@"; fi
}
export -f sudo`;

function runOnHost(command: string) {
  const host = mkdtempSync(join(place, 'host-'));
  mkdirSync(join(host, 'home'));
  const script = `${standIns}\n${command.replaceAll(' /opt/plan', ` ${host}/plan`)}`;
  return { host, ...spawnSync('bash', ['-c', script], { cwd: host, encoding: 'utf8' }) };
}

test('a user with sudo copies, verifies, unpacks and sets up, and every user can read the result', () => {
  const [server = '', client = ''] = listCommands(calm, 'admin');
  expect(server).toMatch(/^ {2}ssh admin@\S+ .* && ssh -t admin@/u);
  const { host, status, stdout, stderr } = runOnHost(server);
  const bundle = join(host, 'plan', calm.folder);
  expect({ status, stderr }).toEqual({ status: 0, stderr: '' });
  expect(stdout).toContain(`as root: bash ${bundle}/set-up.sh --apply\n`);
  expect(existsSync(join(bundle, 'set-up.sh'))).toBe(true);
  expect(statSync(bundle).mode & 0o777).toBe(0o755);
  expect(readdirSync(join(host, 'home'))).toEqual([]);
  expect(runOnHost(client).stdout).toContain(`/plan/${calm.folder}/set-up.sh --apply\n`);
});

test('a damaged archive is not unpacked', () => {
  const file = join(place, 'acme-s-1.tar.gz');
  writeFileSync(file, 'damaged');
  const damaged = { ...calm, archives: calm.archives.map((each) => ({ ...each, file })) };
  const { host, status } = runOnHost(listCommands(damaged, null)[0] ?? '');
  expect(status).toBe(1);
  expect(existsSync(join(host, 'plan'))).toBe(false);
});

test('by default ssh chooses the login, and root needs no sudo', () => {
  expect(listCommands(calm, null)[0]).toMatch(/^ {2}ssh [\d.]+ .* sudo bash /u);
  expect(listCommands(calm, 'root').join()).not.toContain('sudo');
  expect(listCommands(calm, 'CORP\\ann')[0]).toContain("ssh 'CORP\\ann@");
});

test('during an incident, the commands lead to the recovery, and leave the lost hosts for later', () => {
  const text = formatDeliveryCommands(incident, null).join('\n');
  expect(text).toMatch(
    /that are up:\n.*acme-s-1\.tar.*\n\n.*on s-1:\n.*triage\.sh'\n.*recover\.sh'\n\nKeep the other hosts off.*\n.*acme-s-2\.tar.*$/u,
  );
  expect(text).not.toContain('set-up.sh');
});
