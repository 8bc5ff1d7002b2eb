// `plan schema` prints the JSON Schema of an inventory, plan or triage report.

import { Command, Option } from 'commander';
import { setHelp } from './help.ts';
import { print } from './output.ts';

export function schemaCommand(): Command {
  const command = new Command('schema')
    .description('Print the JSON Schema of an inventory, plan or report.')
    .option('--plan', 'print the schema of plan.json')
    .addOption(new Option('--evidence', 'print the schema of triage.sh --json').conflicts('plan'));
  return setHelp(command.action(runSchemaCommand), {
    examples: {
      'plan schema >inventory.schema.json':
        'save the schema for your editor; reference it in $schema',
    },
  });
}

async function runSchemaCommand(options: {
  readonly plan?: true;
  readonly evidence?: true;
}): Promise<void> {
  print(`${JSON.stringify(await loadRequestedSchema(options), null, 2)}\n`);
}

async function loadRequestedSchema({
  plan,
  evidence,
}: {
  readonly plan?: true;
  readonly evidence?: true;
}): Promise<Readonly<Record<string, unknown>>> {
  if (plan) return (await import('../plan/ir.ts')).planSchema();
  if (evidence) return (await import('../evidence/schema.ts')).buildTriageReportSchema();
  return (await import('../inventory/schema.ts')).inventorySchema();
}
