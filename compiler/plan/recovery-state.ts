// The schema of the state document, which recover.sh builds from its observations (build-state.jq). The next step, the
// summary, --status, --json and the exit status all come from that document.

import * as z from 'zod';
import { databaseNodeSchema } from '../evidence/database-node.ts';

const text = z.string();
const names = z.array(text);
const flag = z.boolean();

const host = z.strictObject({
  id: text,
  is_server: flag,
  membership: z
    .enum(['member', 'absent', 'removed', 'retired', 'unknown'])
    .describe('An absent host is registered, but does not vote or, as a client host, is down.'),
  is_down: flag.describe('The API has no recent heartbeat of it.'),
  decision: z.enum(['replace', 'retire']).nullable().describe('The operator has given it up.'),
  is_removal_confirmed: flag.describe('An option of this run, or the inventory, gives it up.'),
  runs_old_cluster: flag,
  is_cleared: flag.describe('It is a removed client host, whose new machine is ready to join.'),
  needs_restart: flag.describe(
    'It is a client host on systemd that has kept running through the restore.',
  ),
  lacks_timers: flag.describe('It is a new server, without the backups that the old one had.'),
  has_quarantine: flag,
});

const script = z.strictObject({
  path: text,
  role: text,
  host: text.describe('Where it runs.'),
  target: text.describe('The host that it acts on.'),
  is_planned: flag.describe('The inventory expects it to be needed.'),
});

export const recoveryStateSchema = z.strictObject({
  host: text.describe('The host that has made these observations.'),
  recovery_host: text,
  incident: z.strictObject({
    id: text.nullable().describe('null if this host knows of no recovery with this bundle.'),
    stage: z
      .enum(['none', 'open', 'checked', 'verified'])
      .describe('It is checked once its hosts have passed, and ends once it is verified.'),
    is_verified: flag.describe('It was verified with the hosts that the cluster has now.'),
    undecided: names.describe('The databases with findings that nobody has accepted.'),
  }),
  cluster: z.strictObject({
    api: z.enum(['up', 'down', 'unknown']),
    etcd: z.enum(['read', 'unread', 'unasked']).describe('A host without a login does not ask.'),
    voters: names,
    absent_voters: names.describe(
      'For a person at a terminal, the voters that only have to start.',
    ),
  }),
  machine: z.strictObject({
    credentials: z.enum(['intact', 'damaged', 'none']),
    is_join_unfinished: flag,
    finished_phases: names.describe('The roles whose dry runs the recovery host can skip.'),
    needs_new_cluster: flag.describe('The Swarm has lost its leader since phase 4 began.'),
  }),
  hosts: z.array(host),
  nodes: z.array(databaseNodeSchema),
  databases: z.strictObject({
    held: names.describe('The nodes whose promotion is blocked.'),
    beyond_recovery_host: z
      .array(z.strictObject({ id: text, hosts: names, is_reported: flag }))
      .describe('Those without an instance there, and whether another host has verified each.'),
    unrestored: names.nullable().describe('The databases that await a restore. null without etcd.'),
    lack_instances: z.enum(['yes', 'maybe', 'no']).describe('Whether the re-add script has work.'),
  }),
  findings: z
    .array(z.strictObject({ database: text, text }))
    .describe('The warnings about missing rows that nobody has accepted, from any incident.'),
  repairs: z.record(text, z.unknown()).nullable().describe('The repair plan of each database.'),
  scripts: z.array(script).describe('The scripts that this recovery may need, in order.'),
  run: z.strictObject({
    options: z
      .record(text, text)
      .describe('The options of this run, and those that answers have set.'),
    has_requests: flag.describe('A typed option asks for specific work.'),
    position: z.int().nonnegative().describe('How many of the scripts this run has dealt with.'),
    has_applied: flag.describe('This run has changed something.'),
    has_tried_set_up: flag,
    has_verified_here: flag.describe('It has verified the databases beyond the recovery host.'),
    has_left_databases: flag.describe('A removal in this run has left a database for later.'),
    postponed: text.nullable().describe('The re-add script, if this run has gone on without it.'),
    failure: z.enum(['databases', 'promotion']).nullable().describe('What has just failed.'),
  }),
});
