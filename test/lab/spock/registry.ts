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
const ports = { registry: ['tcp', '443:444'], 'name server': ['udp', '53'] } as const;

const curl = ['curl', '--fail', '--insecure'];

/** Runs a program in the lab's network until the lab is cleaned up. */
export async function startServer(network: Network, argv: readonly string[]): Promise<void> {
  const { pid } = spawn('nsenter', ['--target', String(network.pid), '--net', ...argv], {
    detached: true,
    stdio: 'ignore',
  });
  if (pid === undefined) throw new Error('cannot start nsenter');
  await recordProcess(network.state, pid);
}

const formatConfig = (http: object, rootdirectory: string): string =>
  JSON.stringify({ version: '0.1', storage: { filesystem: { rootdirectory } }, http });

/** Also starts a name server that knows only the registry. Returns the files with which a machine finds and trusts it. */
export async function startRegistry(network: Network): Promise<Record<string, string>> {
  const address = `${network.prefix}.254`;
  const storage = join(network.state.directory, 'registry');
  const file = `${storage}.yml`;
  const tls = { certificate: `${storage}.crt`, key: `${storage}.key` };
  await $`openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=${registryName} \
    -addext subjectAltName=DNS:${registryName} -keyout ${tls.key} -out ${tls.certificate}`.quiet();
  await writeFile(file, formatConfig({ addr: `${address}:443`, tls }, storage));
  await startServer(network, ['docker-registry', 'serve', file]);
  await until('the registry (Debian package docker-registry)', 30, async () => {
    const { status } = await outside(network, [...curl, `https://${address}/v2/`]);
    return status === 0 || null;
  });
  await startNameServer(network, { [registryName]: address });
  return {
    '/etc/resolv.conf': `nameserver ${address}\n`,
    '/etc/ssl/certs/lab.pem': await readFile(tls.certificate, 'utf8'),
  };
}

/** Starts a name server on the workstation that knows these names, and no others. */
export async function startNameServer(
  network: Network,
  addresses: Readonly<Record<string, string>>,
): Promise<void> {
  const dnsmasq = await which('dnsmasq').catch(() => {
    throw new Error('this scenario needs dnsmasq (Debian package dnsmasq-base)');
  });
  await startServer(network, [
    ...[dnsmasq, '--no-daemon', '--conf-file=/dev/null', '--no-resolv', '--no-hosts'],
    ...['--address=/#/', `--listen-address=${network.prefix}.254`],
    ...Object.entries(addresses).map(([name, address]) => `--host-record=${name},${address}`),
  ]);
}

/** Returns its URL. */
export async function serveManifest(network: Network, manifest: string): Promise<string> {
  const address = `${network.prefix}.254:444`;
  const folder = join(network.state.directory, 'www');
  await mkdir(folder, { recursive: true });
  await writeFile(join(folder, 'versions.json'), manifest);
  await startServer(network, ['busybox', 'httpd', '-f', '-p', address, '-h', folder]);
  return `http://${address}/versions.json`;
}

/** Points a pushed tag at an index of two platforms, and returns the digest of that. */
export async function makeMultiPlatform(network: Network, image: string): Promise<string> {
  const [name, tag] = image.slice(registryName.length + 1).split(':');
  const request = [...curl, `https://${network.prefix}.254/v2/${name}/manifests/${tag}`];
  const digestOf = (text: string) => `sha256:${createHash('sha256').update(text).digest('hex')}`;
  const mediaType = 'application/vnd.oci.image.manifest.v1+json';
  const { stdout } = await must(outside(network, [...request, '-H', `Accept: ${mediaType}`]));
  const manifest = { mediaType, size: stdout.length, digest: digestOf(stdout) };
  const index = {
    schemaVersion: 2,
    mediaType: 'application/vnd.oci.image.index.v1+json',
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

/** The manual's block of commands that contains a text. The machines' shared folder stands for the backup disk. */
async function readCommands(text: string): Promise<string> {
  const page = new URL('../../../templates/manual/no-registry.md', import.meta.url);
  const blocks = [...(await readFile(page, 'utf8')).matchAll(/```sh\n(.*?)```/gsu)];
  const block = blocks.find(([, commands]) => commands?.includes(text))?.[1];
  if (block === undefined) throw new Error(`no-registry.md has no command with ${text}`);
  return block.replaceAll('/mnt/backup', sharedFolder);
}

async function followManual(machine: Machine, bundle: string, text: string): Promise<void> {
  await run(machine, ['bash', '-ec', `cd ${bundle}\n${await readCommands(text)}`], {
    timeout: 600,
  });
}

/** The files that the manual's set-up leaves on a machine. */
export async function readOfflineSetUp(): Promise<Record<string, string>> {
  const [, format, path = ''] = /printf '(.*)' >(.*)/u.exec(await readCommands('printf')) ?? [];
  return { [path]: await $`printf ${format}`.text() };
}

/** Debian's build of the registry takes the place of the official image. */
export async function saveImages(machine: Machine, bundle: string): Promise<void> {
  const makeRegistryImage = `cat >/registry.yml
    tar -chf - /registry.yml /usr/bin/docker-registry $(ldd /usr/bin/docker-registry | grep -o '/[^ ]*') \\
      | docker import --change 'CMD ["/usr/bin/docker-registry", "serve", "/registry.yml"]' - registry:2`;
  await run(machine, ['bash', '-ec', makeRegistryImage], {
    stdin: formatConfig({ addr: ':5000' }, '/data'),
  });
  await followManual(machine, bundle, 'save-images.sh');
}

export async function serveSavedImages(machine: Machine, bundle: string): Promise<void> {
  await followManual(machine, bundle, 'serve-images.sh --apply --directory');
  await settleDisks([machine]);
}

export async function stopServingImages(machine: Machine, bundle: string): Promise<void> {
  await followManual(machine, bundle, 'serve-images.sh --apply --remove');
}
