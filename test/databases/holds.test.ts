// Whether a held node is promoted, and what the operator is told, on the facts in holds/.

import { expect, test } from 'vitest';
import { readCases, runJq } from './cases.ts';
import { heldNode, holdAnswers } from './facts.ts';

interface Facts {
  readonly etcd: object;
  readonly answers: object;
  readonly options: Readonly<Record<string, string>>;
}

test.each(readCases<Facts>('holds'))('$name', async ({ name, why, facts }) => {
  const options = Object.entries(facts.options).flatMap((option) => ['--arg', ...option]);
  const node = await runJq('10-databases/list-replicated-nodes', JSON.stringify(facts.etcd));
  heldNode.parse(JSON.parse(node));
  holdAnswers.parse(facts.answers);
  const observed = node + JSON.stringify(facts.answers);
  const verdict = await runJq('12-promotion/decide-hold', observed, '-n', ...options);
  const { outcome, may_settle } = JSON.parse(verdict);
  const advice =
    outcome === 'diverged'
      ? await runJq('12-promotion/describe-choice', verdict, '-n', '--arg', 'control_host', '')
      : await runJq('12-promotion/describe-hold', verdict, ...options);
  expect(why).toMatch(/\w/u);
  await expect(
    `# ${why}\n${outcome}${may_settle ? ', after waiting' : ''}\n${advice}`,
  ).toMatchFileSnapshot(`${name}.txt`);
});
