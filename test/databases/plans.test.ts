// The planners are pure. Each case is a pair of files in plans/: what was observed, and the plan for it.

import { readdirSync, readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { runJq } from './cases.ts';

interface Action {
  readonly action: string;
  readonly stage?: string;
  readonly record?: { readonly hosts: Readonly<Record<string, object>> };
  readonly record_before?: Action['record'];
}

const hosts = ['host-1', 'host-2', 'host-3'];

/** What a case does not say. */
const usual = {
  id: 'db1',
  api: 'http://192.0.2.1:3000',
  host: 'host-1',
  now: '20300101-000000',
  state: 'available',
  candidates: hosts,
  up: hosts,
  voters: hosts,
  moves: [],
  retired: [],
  chosen_source: '',
  rebuilt: '',
  is_closing: true,
  last_transition: 0,
};

/** The copy of the spec that a record keeps for each host is the case's own. */
function summarizeRecord(record: Action['record']) {
  if (record === undefined) return undefined;
  const flags = Object.entries(record.hosts).map(([host, entry]) => [
    host,
    Object.keys(entry).filter((key) => key.startsWith('is_')),
  ]);
  return { ...record, hosts: Object.fromEntries(flags) };
}

/** One line for each field that is not empty, besides those that the operator sees. */
function describeFields(fields: object): string {
  return Object.entries(fields)
    .filter(
      ([key]) => !['action', 'stage', 'title', 'text', 'details', 'is_irreversible'].includes(key),
    )
    .map(([key, value]) => [key, JSON.stringify(value) ?? ''])
    .filter(([, json = '']) => !['', '[]', '""', 'false'].includes(json))
    .map(([key, json]) => `  ${key}: ${json}\n`)
    .join('');
}

function describeAction(action: Action): string {
  const records = {
    record_before: summarizeRecord(action.record_before),
    record: summarizeRecord(action.record),
  };
  const stage = action.stage === undefined ? '' : `, at stage ${action.stage}`;
  return `${action.action}${stage}\n${describeFields({ ...action, ...records })}`;
}

const cases = Object.entries({ removal: '15-removal', addition: '17-addition' }).flatMap(
  ([job, subject]) =>
    readdirSync(`test/databases/plans/${job}`)
      .filter((name) => name.endsWith('.json'))
      .map((name) => [`${job}/${name.replace('.json', '')}`, `${subject}/plan-${job}`] as const),
);

test.each(cases)('%s', async (name, planner) => {
  const observed = JSON.parse(readFileSync(`test/databases/plans/${name}.json`, 'utf8'));
  const plan = await runJq(planner, JSON.stringify({ ...usual, ...observed }));
  const shown = await runJq('14-updates/format-actions', plan);
  const { actions, ...fields } = JSON.parse(plan);
  const applied = `plan\n${describeFields(fields)}${actions.map(describeAction).join('')}`;
  await expect(`${shown}\n${applied}`).toMatchFileSnapshot(`plans/${name}.txt`);
});
