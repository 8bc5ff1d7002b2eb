// The operator's own machine. It logs in to the hosts as admin, who may use sudo; root may not log in.

import assert from 'node:assert/strict';
import { appendFile, mkdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { $ } from 'zx';
import { type Machine, outside, run } from '../machines.ts';
import type { Incident } from './operator.ts';

export const checkout = fileURLToPath(new URL('../../../', import.meta.url));

export type Workstation = {
  readonly home: string;
  /** Runs a command on a terminal, checks its exit status, and returns its output. */
  readonly type: (
    command: string,
    options?: { readonly answers?: readonly string[]; readonly status?: number },
  ) => Promise<string>;
  /** Installs plan's package from a checkout. */
  readonly install: (directory: string) => Promise<void>;
};

export async function createWorkstation(
  { cluster, transcript }: Incident,
  machines: readonly Machine[],
): Promise<Workstation> {
  const home = join(cluster.network.state.directory, 'workstation');
  await mkdir(join(home, 'bin'), { recursive: true });
  await allowLogins(home, machines);
  return {
    home,
    async type(command, { answers = [], status = 0 } = {}) {
      const shell = 'cd "$1" && PATH="$1/bin:$PATH" TERM=dumb exec script -qefc "$2" /dev/null';
      const argv = ['bash', '-c', shell, 'workstation', home, command];
      const ran = await outside(cluster.network, argv, {
        stdin: answers.map((answer) => `${answer}\n`).join(''),
        env: { PATH: process.env.PATH ?? '' },
        timeout: 900,
      });
      const output = ran.stdout.replaceAll('\r', '');
      await appendFile(transcript, `$ ${command}\n${output}\n`);
      assert.equal(ran.status, status, `${command}\n${output}`);
      return output;
    },
    async install(directory) {
      const env = { ...process.env, npm_config_prefix: home, npm_config_pack_destination: home };
      const npm = $({ cwd: directory, env, quiet: true });
      const { stdout } = await npm`npm install --global "${home}/$(npm pack --silent)"`;
      await appendFile(transcript, `$ npm install --global "$(npm pack --silent)"\n${stdout}\n`);
    },
  };
}

/** Starts an SSH server on each machine, and gives the workstation an ssh that has a key for them. */
async function allowLogins(home: string, machines: readonly Machine[]): Promise<void> {
  const key = join(home, 'id_ed25519');
  await $({ quiet: true })`ssh-keygen -t ed25519 -N '' -f ${key}`;
  const knownHosts = join(home, 'known_hosts');
  for (const machine of machines) {
    await run(machine, ['bash', '-ec', addAdmin], { stdin: await readFile(`${key}.pub`, 'utf8') });
    const { stdout } = await run(machine, ['dropbearkey', '-t', 'ed25519', '-f', '/root/host-key']);
    await appendFile(knownHosts, `${machine.address} ${/^ssh-ed25519 \S+/mu.exec(stdout)?.[0]}\n`);
    await run(machine, ['systemd-run', 'dropbear', '-F', '-s', '-w', '-r', '/root/host-key']);
  }
  const config = join(home, 'ssh_config');
  await writeFile(config, `User admin\nIdentityFile ${key}\nUserKnownHostsFile ${knownHosts}\n`);
  await writeFile(join(home, 'bin/ssh'), `#!/bin/sh\nexec /usr/bin/ssh -F '${config}' "$@"\n`, {
    mode: 0o755,
  });
}

const addAdmin = `
  umask 022
  echo /bin/bash >/etc/shells
  echo admin:x:2000:2000::/home/admin:/bin/bash >>/etc/passwd
  echo admin:x:2000: >>/etc/group
  mkdir -p /home/admin/.ssh /etc/pam.d
  cat >/home/admin/.ssh/authorized_keys
  chown -R admin: /home/admin
  chmod 700 /root
  printf '%s required pam_permit.so\\n' auth account session >/etc/pam.d/sudo
  echo 'admin ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers
  chmod 440 /etc/sudoers`;
