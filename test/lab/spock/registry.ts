// The lab's registry and name server, which fall silent with an incident, and the manual's ways to do without them.

import { spawn } from 'node:child_process';
import { createHash } from 'node:crypto';
import { mkdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { $, which } from 'zx';
import {
  type Machine,
  must,
  type Network,
  outside,
  run,
  settleDisks,
  sharedFolder,
  until,
} from '../machines.ts';
import { recordProcess } from '../state.ts';

export const registryName = 'registry.lab';

/** The version manifest is served next to the registry, and falls silent with it. */
const ports = { registry: ['tcp', '80:81'], 'name server': ['udp', '53'] } as const;

/** Runs a program in the lab's network until the lab is cleaned up. */
export async function startServer(network: Network, argv: readonly string[]): Promise<void> {
  const { pid } = spawn('nsenter', ['--target', String(network.pid), '--net', ...argv], {
    detached: true,
    stdio: 'ignore',
  });
  if (pid === undefined) throw new Error('cannot start nsenter');
  await recordProcess(network.state, pid);
}

const formatConfig = (addr: string, rootdirectory: string): string =>
  JSON.stringify({ version: '0.1', storage: { filesystem: { rootdirectory } }, http: { addr } });

/** Also starts a name server that knows only the registry. Returns the address of both. */
export async function startRegistry(network: Network): Promise<string> {
  const address = `${network.prefix}.254`;
  const file = join(network.state.directory, 'registry.yml');
  await writeFile(file, formatConfig(`${address}:80`, join(network.state.directory, 'registry')));
  await startServer(network, ['docker-registry', 'serve', file]);
  await until('the registry (Debian package docker-registry)', 30, async () => {
    const { status } = await outside(network, ['curl', '--fail', `http://${address}/v2/`]);
    return status === 0 || null;
  });
  const dnsmasq = await which('dnsmasq').catch(() => {
    throw new Error('this scenario needs dnsmasq (Debian package dnsmasq-base)');
  });
  await startServer(network, [
    ...[dnsmasq, '--no-daemon', '--conf-file=/dev/null', '--no-resolv', '--no-hosts'],
    ...['--address=/#/', `--host-record=${registryName},${address}`, `--listen-address=${address}`],
  ]);
  return address;
}

/** Returns its URL. */
export async function serveManifest(network: Network, manifest: string): Promise<string> {
  const address = `${network.prefix}.254:81`;
  const folder = join(network.state.directory, 'www');
  await mkdir(folder, { recursive: true });
  await writeFile(join(folder, 'versions.json'), manifest);
  await startServer(network, ['busybox', 'httpd', '-f', '-p', address, '-h', folder]);
  return `http://${address}/versions.json`;
}

/** Points a pushed tag at an index of two platforms, and returns the digest of that. */
export async function makeMultiPlatform(network: Network, image: string): Promise<string> {
  const [name, tag] = image.slice(registryName.length + 1).split(':');
  const request = ['curl', '--fail', `http://${network.prefix}.254/v2/${name}/manifests/${tag}`];
  const digestOf = (text: string) => `sha256:${createHash('sha256').update(text).digest('hex')}`;
  const mediaType = 'application/vnd.docker.distribution.manifest.v2+json';
  const { stdout } = await must(outside(network, [...request, '-H', `Accept: ${mediaType}`]));
  const manifest = { mediaType, size: stdout.length, digest: digestOf(stdout) };
  const index = {
    schemaVersion: 2,
    mediaType: 'application/vnd.docker.distribution.manifest.list.v2+json',
    manifests: ['amd64', 'arm64'].map((architecture) => ({
      ...manifest,
      platform: { architecture, os: 'linux' },
    })),
  };
  const stdin = JSON.stringify(index);
  const upload = ['-X', 'PUT', '-H', `Content-Type: ${index.mediaType}`, '--data-binary', '@-'];
  await must(outside(network, [...request, ...upload], { stdin }));
  return digestOf(stdin);
}

/** Drops the packets to these servers, and to no others. */
export async function silence(
  network: Network,
  servers: readonly (keyof typeof ports)[],
): Promise<void> {
  await must(outside(network, ['iptables', '--flush', 'INPUT']));
  for (const [protocol, port] of servers.map((server) => ports[server])) {
    const rule = ['INPUT', '--protocol', protocol, '--dport', port, '--jump', 'DROP'];
    await must(outside(network, ['iptables', '--append', ...rule]));
  }
}

/** The manual's block of commands that contains a text, without those that need systemd or the internet. */
async function readCommands(text: string): Promise<string> {
  const page = new URL('../../../templates/manual/no-registry.md', import.meta.url);
  const blocks = [...(await readFile(page, 'utf8')).matchAll(/```sh\n(.*?)```/gsu)];
  const block = blocks.find(([, commands]) => commands?.includes(text))?.[1];
  if (block === undefined) throw new Error(`no-registry.md has no command with ${text}`);
  return block.replaceAll('ghcr.io', registryName).replace(/^ *(systemctl|docker pull) .*/gmu, '');
}

/** The files that the manual's set-up leaves on a machine. */
export async function readOfflineSetUp(): Promise<Record<string, string>> {
  const [, format, path = ''] = /printf '(.*)' >(.*)/u.exec(await readCommands('printf')) ?? [];
  return { [path]: await $`printf ${format}`.text() };
}

/** Debian's build of the registry takes the place of the official image. */
export async function saveImages(machine: Machine): Promise<void> {
  const makeRegistryImage = `cat >/registry.yml
    tar -chf - /registry.yml /usr/bin/docker-registry $(ldd /usr/bin/docker-registry | grep -o '/[^ ]*') \\
      | docker import --change 'CMD ["/usr/bin/docker-registry", "serve", "/registry.yml"]' - registry:2`;
  await run(machine, ['bash', '-ec', makeRegistryImage], { stdin: formatConfig(':5000', '/data') });
  await run(machine, ['bash', '-ec', `cd ${sharedFolder}\n${await readCommands('docker save')}`]);
}

export async function serveSavedImages(machine: Machine): Promise<void> {
  await run(machine, ['bash', '-ec', `cd ${sharedFolder}\n${await readCommands('docker load')}`]);
  await settleDisks([machine]);
}

/** As the manual says to do once the registry is back. */
export async function stopServingImages(machine: Machine): Promise<void> {
  const commands = `if grep -q ${registryName} /etc/hosts; then
    others=$(grep -v ${registryName} /etc/hosts) && echo "$others" >/etc/hosts && docker rm -fv registry; fi`;
  await run(machine, ['bash', '-ec', commands]);
}
