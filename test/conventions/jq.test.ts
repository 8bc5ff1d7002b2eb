// Most tests run a newer jq than 1.6, which hosts may have.

import { expect, test } from 'vitest';
import { loadTemplates } from '../../compiler/emit/templates.ts';

test('the second argument of IN does not read the input, which jq 1.6 replaces with the first', () => {
  const { library, monitoringLibrary, scripts, recover, evidence } = loadTemplates();
  const code = [
    library.swarm,
    library.systemd,
    monitoringLibrary,
    recover,
    evidence,
    ...Object.values(scripts),
  ];
  const uses = code.join('\n').match(/\bIN\((?:[^();]|\([^()]*\))*;\s*\S+/gu) ?? [];
  expect(uses.length).toBeGreaterThan(10);
  expect(uses.filter((use) => !/;\s*\(?[$"]/u.test(use))).toEqual([]);
});
