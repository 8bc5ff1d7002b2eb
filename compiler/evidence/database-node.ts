// The schema of a row in the table of nodes, which triage.sh and recover.sh both report.

import * as z from 'zod';

const text = z.string();
const hosts = z.array(text);

export const databaseNodeSchema = z.strictObject({
  node: text.describe('DATABASE:NODE'),
  state: z.enum(['writable', 'read-only', 'down', 'unknown']),
  primary: text.nullable().describe('The host of its primary.'),
  replicas: hosts.describe('The hosts of its running replicas.'),
  waits_for: text.nullable().describe('What it needs before it accepts writes, for a person.'),
  awaited_hosts: hosts.describe('The hosts that it needs for that.'),
  is_dropped: z.boolean().describe('It has no instance, but is to get one again.'),
  seen_on: text.optional().describe('Without etcd, the only host whose instances are known.'),
});
