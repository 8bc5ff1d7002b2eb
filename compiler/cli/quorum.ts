// `plan quorum` reports whether the cluster keeps quorum without the hosts that are declared lost.

import type { Command } from 'commander';
import type { QuorumReport } from '../pipeline/validate.ts';
import { pluralize } from '../text/pluralize.ts';
import { setHelp } from './help.ts';
import { createInventoryCommand, type InventoryOptions } from './inventory-options.ts';
import { addOutputOptions, type OutputOptions, print, printReport } from './output.ts';

export function quorumCommand(): Command {
  const command = createInventoryCommand(
    'quorum',
    'Show whether quorum survives the loss of hosts, or of each zone.',
  );
  return setHelp(addOutputOptions(command).action(runQuorumCommand), {
    examples: {
      'plan quorum inventory.json':
        'show how many server failures the cluster tolerates, and what the loss of each zone does',
      'plan quorum inventory.json --lost host-2,host-3':
        'check whether losing these hosts loses quorum',
      'plan quorum inventory.json --lost frankfurt,host-5': 'the same for a zone and one more host',
    },
    exits: {
      0: 'success, with or without quorum',
      1: 'problems found in the inventory',
      2: 'could not run',
    },
    remark: 'Server hosts in any state but "alive" count as lost. Client hosts do not count.',
  });
}

async function runQuorumCommand(
  file: string,
  options: OutputOptions & InventoryOptions,
): Promise<void> {
  const { reportQuorum } = await import('../pipeline/validate.ts');
  const found = await reportQuorum(file, options.lost ?? []);
  if ((await printReport(found, options)) && found.result !== null)
    print(formatQuorum(found.result));
}

function formatQuorum(report: QuorumReport): string {
  const { words: sum, servers, lost, alive, spare, ...quorum } = report;
  const down = new Set([...lost, ...quorum.lostClients]);
  const lines = [sum, `server hosts: ${servers.join(', ')}`];
  if (lost.length > 0) {
    lines.push(`lost: ${lost.join(', ')}`, `alive: ${alive.join(', ') || 'none'}`);
  }
  if (quorum.lostClients.length > 0)
    lines.push(`lost client hosts: ${quorum.lostClients.join(', ')}`);
  if (spare === null) {
    lines.push(`recovery host: ${quorum.recoveryHost ?? 'none is alive or replaced'}`);
    lines.push(`Next: ${quorum.next}`);
  } else {
    const more = lost.length > 0 ? 'more server host' : 'server host';
    lines.push(
      spare === 0
        ? 'One more server failure would lose quorum.'
        : `The cluster tolerates the loss of ${pluralize(spare, more)}.`,
    );
    // Skip any zone whose hosts are all down already, because losing it would change nothing.
    for (const loss of quorum.zones.filter(({ hosts }) => !hosts.every((id) => down.has(id))))
      lines.push('', ...formatZoneLoss(loss, report));
  }
  return `${lines.join('\n')}\n`;
}

function formatZoneLoss(
  { zone, hosts, alive, verdict, candidates, next }: QuorumReport['zones'][number],
  { servers, lost, threshold, withoutZone }: QuorumReport,
): readonly string[] {
  const outcome = { kept: 'quorum holds', lost: 'QUORUM IS LOST', unknown: 'unknown' }[verdict];
  const unplaced = alive.filter((id) => withoutZone.includes(id));
  const clients = hosts.filter((id) => !servers.includes(id));
  const gone = [
    hosts.filter((id) => servers.includes(id)).join(', ') || 'no server',
    ...(clients.length === 0 ? [] : [`client hosts: ${clients.join(', ')}`]),
  ];
  return [
    `If zone ${zone} is lost${lost.length > 0 ? ' too' : ''}: ${outcome}`,
    `  goes down: ${gone.join('; ')}`,
    `  stays up: ${alive.join(', ') || 'no server'} (${alive.length} of ${servers.length}, quorum needs ${threshold})`,
    ...(unplaced.length === 0
      ? []
      : [`  may go down too, because their zone is unknown: ${unplaced.join(', ')}`]),
    ...(next === null
      ? []
      : [
          `  can lead the recovery: ${candidates.join(', ') || 'only a new machine'}`,
          `  Next: ${next}`,
        ]),
  ];
}
