// The whole recoveries that run before every commit.

import { test } from 'vitest';
import { expectRecovery } from './play.ts';
import { renderSampleIncident } from './sample-incident.ts';

const fromTriage = /# bash triage.sh\nQuorum lost.*The recovery is finished/su;

// To update the manual's page, run this test with --update.
test.concurrent("a cluster on Swarm is recovered, as in the manual's sample incident", async ({
  expect,
}) => {
  const output = await expectRecovery('three-servers-two-lost', 'return');
  expect(output).toMatch(fromTriage);
  expect(output).toContain('if the image registry does not answer');
  await expect(renderSampleIncident(output)).toMatchFileSnapshot(
    '../../templates/manual/sample-incident.md',
  );
});

test.concurrent('a cluster on systemd is recovered', async ({ expect }) => {
  expect(await expectRecovery('systemd', 'return')).toMatch(fromTriage);
});
