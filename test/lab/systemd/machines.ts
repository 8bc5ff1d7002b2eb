// Lab machines that boot systemd and have the Control Plane installed as a service.

import { chmod, mkdir, readFile, rm, symlink, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { which } from 'zx';
import { installPackages } from '../../tools/install-packages.ts';
import type { Host } from '../cluster.ts';
import {
  attempt,
  cgroupOf,
  copyIn,
  type Machine,
  rootOf,
  run,
  sharedFolder,
  sharedFolderOf,
  startMachine,
  until,
} from '../machines.ts';
import { meetRequirements } from '../requirements.ts';

export type Distribution = 'debian' | 'rhel';

export const unit = 'pgedge-control-plane.service';
export const configFile = '/etc/pgedge-control-plane/config.json';

/** Installation prefix of PostgreSQL 18 with Spock and Patroni, for scenarios with a database. */
export const postgresPrefix = process.env.PLAN_LAB_POSTGRES;

const layouts = {
  debian: {
    osRelease: 'ID=debian\nVERSION_ID=12\n',
    programs: '/usr/lib/postgresql/18/bin',
    data: '/var/lib/postgresql',
    packages: { 'pgedge-postgresql-18': '18.6', 'pgedge-postgresql-18-spock50': '5.0.15' },
  },
  rhel: {
    osRelease: 'ID=rocky\nID_LIKE="rhel centos fedora"\nVERSION_ID=9\n',
    programs: '/usr/pgsql-18/bin',
    data: '/var/lib/pgsql',
    packages: { 'pgedge-postgresql18': '18.6', 'pgedge-spock50_18': '5.0.15' },
  },
} as const;

const unitFile = `[Service]
ExecStart=/usr/sbin/pgedge-control-plane run --config-path ${configFile}
Restart=on-failure
RestartSec=5s
StateDirectory=pgedge-control-plane

[Install]
WantedBy=multi-user.target
`;

export async function installRequirements(): Promise<void> {
  await meetRequirements('debian');
  const programs = ['systemd-nspawn', 'dbus-daemon', 'rpmbuild', 'sudo'];
  if (programs.every((name) => which.sync(name, { nothrow: true }) !== null)) return;
  await installPackages('systemd-container', 'dbus', 'rpm', 'sudo', 'tzdata');
}

/** Boots a machine and waits until systemd accepts commands. */
export async function bootMachine(machine: Machine): Promise<void> {
  const shared = sharedFolderOf(machine.network);
  await mkdir(shared, { recursive: true });
  await chmod(shared, 0o777);
  const nspawn = await startMachine(machine, [
    'bash',
    fileURLToPath(new URL('machine-init.sh', import.meta.url)),
    ...[rootOf(machine), machine.name, machine.address],
    `${cgroupOf(machine)}/boot-${machine.power.boots}`,
    `--bind-ro=${machine.network.tools}:/opt/etcd`,
    `--bind=${shared}:${sharedFolder}`,
    ...(postgresPrefix === undefined ? [] : [`--bind-ro=${postgresPrefix}`]),
  ]);
  // Commands enter the namespaces of systemd, and a power cut kills it.
  machine.power.pid = await until(`systemd on ${machine.name}`, 60, () => findSystemd(nspawn));
  await until(`D-Bus on ${machine.name}`, 60, async () => {
    const { status } = await attempt(machine, ['systemctl', 'is-active', 'dbus.service']);
    return status === 0 || null;
  });
}

async function findSystemd(parent: number): Promise<number | null> {
  const children = await readFile(`/proc/${parent}/task/${parent}/children`, 'utf8');
  for (const pid of children.split(' ').filter(Boolean)) {
    const name = await readFile(`/proc/${pid}/comm`, 'utf8').catch(() => '');
    if (name === 'systemd\n') return Number(pid);
  }
  return null;
}

/** Installs the operating system and the Control Plane's package on an empty disk. */
export async function installSystem(
  machine: Machine,
  distribution: Distribution,
  timeZone: string,
  controlPlane: string,
): Promise<void> {
  await writeOn(machine, '/etc/os-release', layouts[distribution].osRelease);
  await writeOn(machine, '/etc/hosts', '127.0.0.1 localhost\n::1 localhost\n');
  await writeOn(machine, '/etc/rpm/macros', '%_dbpath /var/lib/rpm\n');
  await writeOn(machine, '/etc/sysusers.d/postgres.conf', 'u postgres -\n');
  await writeOn(machine, '/var/lib/dpkg/status', '');
  await mkdir(join(rootOf(machine), 'var/log/journal'));
  await linkOn(machine, '/etc/localtime', `/usr/share/zoneinfo/${timeZone}`);
  await writeOn(machine, `/usr/lib/systemd/system/${unit}`, unitFile);
  const defaults = { orchestrator: 'systemd', data_dir: '/var/lib/pgedge-control-plane' };
  await writeOn(machine, configFile, JSON.stringify(defaults));
  await copyIn(machine, controlPlane, '/usr/sbin/pgedge-control-plane');
  await chmod(rootOf(machine), 0o755);
  // A dangling link hides this computer's Docker, so a script that needs it fails.
  await linkOn(machine, '/usr/bin/docker', '/nonexistent');
  if (postgresPrefix !== undefined) {
    await linkOn(machine, layouts[distribution].programs, `${postgresPrefix}/bin`);
    // The Control Plane looks for pg_dumpall on the PATH, where this computer may have an older one.
    for (const name of ['patroni', 'pgbackrest', 'pg_dumpall'])
      await linkOn(machine, `/usr/bin/${name}`, `${postgresPrefix}/bin/${name}`);
  }
}

/** Writes config.json. The host ID is left to its default, the host name. */
export async function configureControlPlane(host: Host): Promise<void> {
  const config = {
    orchestrator: 'systemd',
    data_dir: host.dataDirectory,
    peer_addresses: [host.machine.address],
    client_addresses: [host.machine.address],
    ...(host.mode === 'client' ? { etcd_mode: 'client' } : {}),
  };
  await writeOn(host.machine, configFile, JSON.stringify(config));
}

/** Registers empty Postgres and Spock packages with the real dpkg or rpm of a running machine. */
export async function installPostgres(machine: Machine, distribution: Distribution): Promise<void> {
  const { packages, data } = layouts[distribution];
  await run(machine, ['install', '--directory', '--owner=postgres', data, `${data}/18`]);
  await run(machine, ['usermod', '--home', data, 'postgres']);
  for (const [name, version] of Object.entries(packages)) {
    if (distribution === 'debian') {
      const stdin = `Package: ${name}\nVersion: ${version}-1\nStatus: install ok installed
Architecture: all\nMaintainer: lab\nDescription: empty\n\n`;
      await run(machine, ['tee', '--append', '/var/lib/dpkg/status'], { stdin });
    } else {
      const spec = `Name: ${name}\nVersion: ${version}\nRelease: 1\nBuildArch: noarch
Summary: empty\nLicense: none\n%description\n%files\n`;
      await writeOn(machine, '/root/package.spec', spec);
      await run(machine, ['rpmbuild', '-bb', '/root/package.spec']);
      const built = `/root/rpmbuild/RPMS/noarch/${name}-${version}-1.noarch.rpm`;
      await run(machine, ['rpm', '--install', built]);
    }
  }
}

async function writeOn(machine: Machine, path: string, text: string): Promise<void> {
  await writeFile(await clearPath(machine, path), text);
}

async function linkOn(machine: Machine, path: string, target: string): Promise<void> {
  await symlink(target, await clearPath(machine, path));
}

/** Removes the file first: it may be a symlink, which would resolve on this computer. */
async function clearPath(machine: Machine, path: string): Promise<string> {
  const onDisk = join(rootOf(machine), path);
  await mkdir(dirname(onDisk), { recursive: true });
  await rm(onDisk, { force: true });
  return onDisk;
}
