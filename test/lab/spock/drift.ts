// Rows that one node has had for itself since before the incident. A recovery must leave them alone.

import { query } from './databases.ts';
import type { Incident } from './incident.ts';
import { n3 } from './shapes.ts';

const rows = 500;

export async function plantDrift({ cluster, record }: Incident): Promise<void> {
  await query(cluster, n3, "DELETE FROM shop.customers WHERE note = 'drift'");
  const insert = `INSERT INTO shop.customers SELECT n, 'drift' FROM generate_series(1, ${rows}) AS n`;
  await query(cluster, n3, `BEGIN; SELECT spock.repair_mode(true); ${insert}; COMMIT`);
  await record(`only n3 has ${rows} old customers`);
}

function findApproval(plan: string): string {
  const approval = /--approve \w+(?= +n3 is right)/u.exec(plan)?.[0];
  if (approval === undefined) throw new Error('the comparison has not found the old customers');
  return approval;
}

/** The operator compares all rows, and approves giving these to the other nodes. After an undo, that takes a new ID. */
export async function settleDrift(
  incident: Incident,
  survivor: string,
  triesUndo: boolean,
): Promise<string> {
  const { cluster, databases, type } = incident;
  const countRows = () =>
    Promise.all(
      databases
        .flatMap(({ nodes }) => nodes)
        .map(
          async (node) =>
            (
              await query(cluster, node, "SELECT count(*) FROM shop.customers WHERE note = 'drift'")
            )[0],
        ),
    ).then((counts) => counts.join());
  const before = await countRows();
  if (!new RegExp(`^0,(0|${rows}),${rows}$`, 'u').test(before))
    throw new Error(`the nodes have ${before} of the old customers`);

  const plan = await type(survivor, 'bash recover.sh --yes --compare db1');
  const approval = findApproval(plan);
  const repair = await type(survivor, `bash recover.sh --yes ${approval}`);
  if (!triesUndo) return repair;
  await type(survivor, /To undo this repair later, run: (.*)/u.exec(repair)?.[1] ?? 'false');
  if ((await countRows()) !== before) throw new Error('the repair has not been undone');
  const repeated = await incident.attempt(survivor, `bash recover.sh --yes ${approval}`);
  if ((await countRows()) !== before) throw new Error('a used ID has changed rows again');
  return type(survivor, `bash recover.sh --yes ${findApproval(repeated.output)}`);
}
