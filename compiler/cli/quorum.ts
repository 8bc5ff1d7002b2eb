// `plan quorum` reports whether the declared losses break quorum.

import type { Command } from 'commander';
import type { QuorumReport } from '../pipeline/validate.ts';
import { pluralize } from '../text/pluralize.ts';
import { setHelp } from './help.ts';
import { type InventoryOptions, inventoryCommand } from './inventory-options.ts';
import { type OutputOptions, outputOptions, print, printReport } from './output.ts';

export function quorumCommand(): Command {
  const command = inventoryCommand(
    'quorum',
    'Show whether the cluster has quorum, given its lost hosts.',
  );
  return setHelp(outputOptions(command).action(run), {
    examples: {
      'plan quorum inventory.json': 'show how many server failures the cluster tolerates',
      'plan quorum inventory.json --lost host-2,host-3':
        'check whether losing these hosts loses quorum',
    },
    exits: {
      0: 'success, with or without quorum',
      1: 'problems found in the inventory',
      2: 'could not run',
    },
    remark: 'Server hosts in any state but "alive" count as lost. Client hosts do not count.',
  });
}

async function run(file: string, options: OutputOptions & InventoryOptions): Promise<void> {
  const { reportQuorum } = await import('../pipeline/validate.ts');
  const found = await reportQuorum(file, options.lost ?? []);
  if ((await printReport(found, options)) && found.result !== null)
    print(formatQuorum(found.result));
}

function formatQuorum({
  words: sum,
  servers,
  lost,
  alive,
  spare,
  ...quorum
}: QuorumReport): string {
  const lines = [sum, `server hosts: ${servers.join(', ')}`];
  if (lost.length > 0) {
    lines.push(`lost: ${lost.join(', ')}`, `alive: ${alive.join(', ') || 'none'}`);
  }
  if (spare === null) {
    lines.push(`recovery host: ${quorum.recoveryHost ?? 'none is alive or replaced'}`);
  } else {
    const more = lost.length > 0 ? 'more server host' : 'server host';
    lines.push(
      spare === 0
        ? 'One more server failure would lose quorum.'
        : `The cluster tolerates the loss of ${pluralize(spare, more)}.`,
    );
  }
  return `${lines.join('\n')}\n`;
}
