// Every kind of script that the compiler can emit.

import { emitExecutables } from '../../compiler/emit/executables.ts';
import { loadTemplates } from '../../compiler/emit/templates.ts';
import { parseInventory } from '../../compiler/inventory/parse.ts';
import { buildPlan } from '../../compiler/plan/build.ts';
import { unwrap } from './unwrap.ts';

/** The scripts of a cluster that uses every feature, before an incident and after a total loss. */
function emitScripts(orchestrator: string) {
  const createHost = (mode: string, index: number) => ({
    id: `h-${index}`,
    addresses: [`10.0.0.${index + 1}`],
    mode,
  });
  const hosts = ['server', 'server', 'client'].map(createHost);
  const inventory = {
    cluster: 'all',
    orchestrator,
    api: { scheme: 'https', caCert: '/a/ca', clientCert: '/a/cert', clientKey: '/a/key' },
    before: {
      rsync: 'vault:all',
      rclone: 's3:all',
      recipients: ['age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p'],
    },
    hosts,
  };
  const totalLoss = {
    ...inventory,
    swarm: orchestrator === 'swarm' ? { stackFile: '/a/stack' } : {},
    recovery: {
      host: 'h-0',
      repairRows: false,
      snapshot: { source: 'saved', path: '/a/backup', sha256: 'a'.repeat(64) },
    },
    hosts: hosts.map((host) => ({ ...host, state: 'replaced' })),
  };
  return [inventory, totalLoss].flatMap((value) => {
    const plan = buildPlan(unwrap(parseInventory(JSON.stringify(value), 'all')).inventory);
    const files = [...emitExecutables(plan, loadTemplates())];
    return files
      .filter(({ path }) => path.endsWith('.sh') && !path.startsWith('h-1/'))
      .map(({ path, text }) => ({ orchestrator, path, text }));
  });
}

export const everyScript = ['swarm', 'systemd'].flatMap(emitScripts);
