import { expect, test } from 'vitest';
import { $ } from 'zx';
import { loadTemplates } from '../../../compiler/emit/templates.ts';

const { library } = loadTemplates();

const runBash = (code: string) => $({ input: `${library.swarm}\n${code}` })`bash -s`.text();

test('a jq file becomes a function that passes its arguments to jq', async () => {
  const survivor = JSON.stringify({ node: 'n1', progress: { n3: { lsn: 1 } } });
  const output = await runBash(
    `jq_compare_progress -sc --arg lost n3 --argjson will_repair true <<<'${survivor}'`,
  );
  expect(JSON.parse(output)).toEqual({ source_node: 'n1', findings: [], losses: [] });
});

test('a variable of an SQL file becomes a literal, whatever it contains', async () => {
  const output = await runBash(
    `substitute_sql_parameters "name=it's a=b & \\\\1" <<<"SELECT :'name', :'names'"`,
  );
  expect(output).toBe("SELECT 'it''s a=b & \\1', :'names'\n");
});
