// The whole recoveries that run before every commit.

import { readFileSync } from 'node:fs';
import { test } from 'vitest';
import { expectRecovery } from './play.ts';
import { insertSampleIncident } from './sample-incident.ts';

const fromTriage = /# bash triage.sh\nQuorum lost.*The recovery is finished/su;

// To update the manual's page, run this test with --update.
test.concurrent("a cluster on Swarm is recovered from one seat, as in the manual's sample incident", async ({
  expect,
}) => {
  const output = await expectRecovery('three-servers-two-lost', 'return', '--remote');
  expect(output.match(/What happens/gu)).toHaveLength(1);
  const path = '../../templates/manual/remote.md';
  const page = readFileSync(new URL(path, import.meta.url), 'utf8');
  await expect(insertSampleIncident(page, output)).toMatchFileSnapshot(path);
});

test.concurrent('a cluster on systemd is recovered host by host', async ({ expect }) => {
  expect(await expectRecovery('systemd', 'return')).toMatch(fromTriage);
});
