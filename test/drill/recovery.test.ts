// The whole recoveries that run before every commit.

import { expect, test } from 'vitest';
import { expectRecovery } from './play.ts';

test.concurrent.each([
  ['Swarm', 'three-servers-two-lost'],
  ['systemd', 'systemd'],
])('a cluster on %s is recovered, beginning with triage', async (_, example) => {
  const output = await expectRecovery(example, 'return');
  expect(output).toMatch(/# bash triage.sh\nQuorum lost.*The recovery is finished/su);
});
