import { expect, test } from 'vitest';
import { parseFunctions } from '../../../compiler/bash/functions.ts';
import { findCore, prerequisites } from '../../../compiler/emit/core.ts';
import { loadTemplates } from '../../../compiler/emit/templates.ts';
import { buildRuleTable } from '../../../compiler/review/rule-tables.ts';
import { bundleOf } from '../../goldens.ts';

async function readFile(example: string, name: string): Promise<string> {
  return (await bundleOf(example)).find(({ path }) => path === name)?.text ?? '';
}

const listShownFunctions = (audit: string) =>
  [...audit.matchAll(/^```bash\n(.*?)^```$/gmsu)].flatMap(([, code = '']) => parseFunctions(code));

test('the core has what leads to a change, the guards and the rules, and nothing else', () => {
  const functions = parseFunctions(`main() { stop; look; }
stop() {
  # Change: docker stop a
  docker stop a
}
look() { start_helper; jq_decide; require_commands; require_fencing; }
# Trusted: it is idle.
start_helper() {
  # Change: docker run helper
  docker run helper
}
# Decides: whether to stop.
jq_decide() { jq .; }
require_commands() { type jq; }
require_fencing() { false; }`);
  expect(Object.fromEntries(findCore(functions))).toEqual({
    main: 'change',
    stop: 'change',
    start_helper: 'trusted',
    jq_decide: 'rule',
    require_fencing: 'guard',
  });
});

test('every prerequisite exists', async () => {
  const code = (await bundleOf('before-the-incident')).map(({ text }) => text).join('');
  expect([...prerequisites].filter((name) => !code.includes(`\n${name}()`))).toEqual([]);
});

// Do not meet these limits by compressing code, or by dropping a comment or a guard.
test.each(['before-the-incident', 'systemd'])('the core of %s stays small', async (example) => {
  const audit = await readFile(example, 'AUDIT.md');
  const totals = [...audit.matchAll(/\(#core-.*\| ([\d,]+) \|$/gmu)].map(([, total = '']) =>
    Number(total.replace(',', '')),
  );
  const [quorum, withPromotion, usual, all] = totals;
  expect(quorum).toBeLessThanOrEqual(2100);
  expect(withPromotion).toBeLessThanOrEqual(3300);
  expect(usual).toBeLessThanOrEqual(5400);
  const shown = listShownFunctions(audit).map(({ text }) => text);
  expect(new Set(shown).size).toBe(shown.length);
  expect(shown.join('\n').split('\n')).toHaveLength(all ?? 0);
});

test('the audit shows every declared change, and restoring quorum in the order in which it runs', async () => {
  const files = await bundleOf('before-the-incident');
  const audit = await readFile('before-the-incident', 'AUDIT.md');
  const declared = files.flatMap(({ path, text }) =>
    path.endsWith('.sh') ? (text.match(/# (?:Change|Irreversible): .*/gu) ?? []) : [],
  );
  expect(declared.length).toBeGreaterThan(100);
  expect([...new Set(declared)].filter((line) => !audit.includes(line))).toEqual([]);
  const order = [
    'require_quorum_lost',
    'jq_plan_restore',
    'require_fencing',
    'force_new_swarm_cluster',
    'swap_in_restored_data',
    'block_unsafe_promotions',
    'publish_recovery',
    'promote_chosen_instance',
  ];
  const names = listShownFunctions(audit).map(({ name }) => name);
  expect(names.filter((name) => order.includes(name))).toEqual(order);
});

const { rules } = loadTemplates();
const [quorumRule = ''] = rules;

test('the tables have the decisions that the rules make', async () => {
  const tables = rules.map(buildRuleTable);
  const lines = tables.flatMap(({ title, rows }) => [
    title,
    ...rows.map(({ situation, decision }) => `  ${situation}: ${decision}`),
  ]);
  await expect(`${lines.join('\n')}\n`).toMatchFileSnapshot('rule-tables.txt');
  const audit = await readFile('before-the-incident', 'AUDIT.md');
  for (const table of tables) expect(audit).toContain(`\n${table.function}() {`);
});

test('an outcome of a rule needs an example, even if the table does not describe it', () => {
  const without = quorumRule.replace(/^ {2}(?:kept|Another server reports a leader):.*\n/gmu, '');
  expect(() => buildRuleTable(without)).toThrow('no example of quorum-rule.jq leads to kept');
});

test('an outcome of an example needs a description', () => {
  const without = quorumRule.replace(/^ {2}kept:.*\n/mu, '');
  expect(() => buildRuleTable(without)).toThrow(
    'the outcome kept of quorum-rule.jq is not described',
  );
});
