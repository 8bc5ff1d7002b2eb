// Lets the operator recover with remote.sh, from a workstation, through a real OpenSSH and a sudo that wants a password.
// The workstation loses power once, while the first lost host is being brought back.

import assert from 'node:assert/strict';
import { appendFile, mkdir, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { $, which } from 'zx';
import { isFinishedRemotely } from '../../../compiler/drill/operator/rules.ts';
import { installPackages } from '../../tools/install-packages.ts';
import { hostOf, waitHealthy } from '../cluster.ts';
import { copyIn, type Machine, outside, run } from '../machines.ts';
import type { Incident } from '../spock/incident.ts';
import { listRemainingHosts } from './advice.ts';
import type { Loss } from './draw.ts';

const password = 'a sudo password';
const decisions = { returns: 'return', replaced: 'replace', retired: 'retire' } as const;

/** Follows remote.sh to its end. Returns everything that it has printed. */
export async function recoverRemotely(incident: Incident, loss: Loss): Promise<string> {
  const { cluster, access } = incident;
  const home = join(cluster.network.state.directory, 'seat');
  const machines = cluster.hosts.map(({ machine }) => machine);
  await setUpWorkstation(home, machines);
  for (const machine of machines.filter(({ power }) => power.pid !== null))
    await startSshServer(home, machine);

  const boots = new Map<string, Promise<void>>();
  async function boot(host: string): Promise<void> {
    const { machine } = hostOf(cluster, host);
    if (loss.fates[host] === 'replaced') await createKey(join(home, machine.name));
    await access.powerOn([host]);
    await startSshServer(home, machine);
  }
  const powerOnAsAsked = (screen: string) => {
    for (const [, host = ''] of screen.matchAll(/(?:Power|new machine for) (\S+) (?:on )?now/gu))
      if (!boots.has(host)) boots.set(host, boot(host));
  };

  const first = await runSeat(incident, loss, home, powerOnAsAsked, /\/6-(reattach|join)\.sh/u);
  const last = isFinishedRemotely(first)
    ? first
    : await runSeat(incident, loss, home, powerOnAsAsked);
  await Promise.all(boots.values());
  assert(
    isFinishedRemotely(last),
    `remote.sh has ended with status ${last.status}\n${last.output}`,
  );
  assert.doesNotMatch(first.output + last.output, new RegExp(`SWMTKN|${password}`, 'u'));
  const recoveryHost = hostOf(cluster, loss.recoveryHost);
  await waitHealthy(cluster, recoveryHost, listRemainingHosts(incident, loss), 60);
  return first.output + last.output;
}

/** Runs remote.sh on a terminal. If its output matches `powerCut`, the workstation's processes all end at once. */
async function runSeat(
  { cluster, bundle, commands, record }: Incident,
  loss: Loss,
  home: string,
  watch: (screen: string) => void,
  powerCut?: RegExp,
) {
  const shell = `mount -t tmpfs seat /dev/shm; cd "$1"; PATH="$2/bin:$PATH" script -qefc 'bash remote.sh' /dev/null <&0 &
    while [[ ! -e "$2/power-cut" ]] && kill -0 "$!"; do sleep 0.2; done 2>/dev/null
    [[ ! -e "$2/power-cut" ]] && wait "$!"`;
  const namespaces = ['unshare', '--pid', '--fork', '--mount-proc'];
  let screen = '';
  await rm(join(home, 'power-cut'), { force: true });
  const { status, stdout, seconds } = await outside(
    cluster.network,
    [...namespaces, 'bash', '-c', shell, 'seat', bundle.directory, home],
    {
      timeout: 3600,
      answer: (line) => findAnswer(loss, line),
      onOutput: (text) => {
        screen += text;
        watch(screen);
        if (powerCut?.test(screen)) void writeFile(join(home, 'power-cut'), '');
      },
    },
  );
  const command = 'bash remote.sh';
  const output = stdout.replaceAll('\r', '').replace(/^\d\d:\d\d:\d\d {2}/gmu, '');
  await record(`seat$ ${command} (status ${status}, ${seconds.toFixed(0)} s)`, stdout);
  commands.push({
    host: 'seat',
    command,
    status,
    output,
    seconds,
    at: Date.now() - seconds * 1000,
  });
  return { status, output };
}

function findAnswer({ fates }: Loss, line: string): string | undefined {
  const host = /(\S+) \(\S+\) \[re\w+\]:$/u.exec(line)?.[1];
  if (host !== undefined) return decisions[fates[host] ?? 'returns'];
  if (/Password for sudo on \S+:$/u.test(line)) return password;
  if (/continue connecting \(yes\S+\?$/u.test(line)) return 'yes';
  if (/kept running\? \[.*\]:$/u.test(line)) return 'no';
  if (line.endsWith('Enter to try again, or no to stop:')) return 'no';
  return /[Tt]ype (\S+):$/u.exec(line)?.[1];
}

async function createKey(file: string): Promise<void> {
  await rm(file, { force: true });
  await $({ quiet: true })`ssh-keygen -t ed25519 -N '' -f ${file}`;
}

/** Gives the workstation a key, and the host key of every machine from before the incident. */
async function setUpWorkstation(home: string, machines: readonly Machine[]): Promise<void> {
  if ((await which('sshd', { nothrow: true })) === null)
    await installPackages('openssh-server', 'sudo');
  await mkdir(join(home, 'bin'), { recursive: true });
  await createKey(join(home, 'id'));
  for (const { name, address } of machines) {
    await createKey(join(home, name));
    const key = await readFile(join(home, `${name}.pub`), 'utf8');
    await appendFile(join(home, 'known_hosts'), `${address} ${key}`);
  }
  const config = `User admin\nIdentityFile ${home}/id\nUserKnownHostsFile ${home}/known_hosts\n`;
  await writeFile(join(home, 'config'), config);
  const ssh = `#!/bin/sh\nexec /usr/bin/ssh -F '${home}/config' "$@"\n`;
  await writeFile(join(home, 'bin/ssh'), ssh, { mode: 0o755 });
}

async function startSshServer(home: string, machine: Machine): Promise<void> {
  await copyIn(machine, join(home, machine.name), '/etc/ssh/host-key');
  const stdin = await readFile(join(home, 'id.pub'), 'utf8');
  await run(machine, ['bash', '-ec', addAdmin, 'bash', password], { stdin });
}

const addAdmin = `
  umask 022
  grep -q ^sshd: /etc/passwd || echo sshd:x:1999:1999::/run/sshd:/bin/false >>/etc/passwd
  echo admin:x:2000:2000::/home/admin:/bin/bash >>/etc/passwd
  echo "admin:$(openssl passwd -6 "$1"):20000::::::" >>/etc/shadow
  mkdir -p /home/admin/.ssh /etc/pam.d /run/sshd
  chmod 755 / /etc /home
  cat >/home/admin/.ssh/authorized_keys
  printf '%s\\n' 'auth required pam_unix.so' {account,session}' required pam_permit.so' >/etc/pam.d/sudo
  echo 'admin ALL=(ALL) ALL' >/etc/sudoers
  /usr/sbin/sshd -f /dev/null -h /etc/ssh/host-key -o StrictModes=no -E /var/log/sshd.log`;
