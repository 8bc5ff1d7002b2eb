// The schema of the restore plan, which is unrelated to a bundle's plan.json. check.sh writes the restore plan during
// an incident, and phases 1 to 4 apply it. plan-restore.jq computes all other fields from the field `facts`.

import * as z from 'zod';

const text = z.string();
const hosts = z.array(text);
const revision = z.int().nonnegative();
const seconds = z.int();
const sha256 = text.regex(/^[0-9a-f]{64}$/u);

const promotion = z.strictObject({
  rule: z.enum(['keep-primaries', 'hold-all']),
  reason: z
    .enum(['backup', 'requested', 'unread', 'restarted', 'leader-seen', 'partition'])
    .nullable()
    .describe('Why every node with replicas is held.'),
  currentRevision: revision
    .nullable()
    .describe('The revision at which the data had missed no failover.'),
  runningHosts: hosts.describe('A primary on one of these hosts stays the primary.'),
  lostHosts: hosts.describe('The instances on these hosts are quarantined, or their nodes held.'),
  mayFailOver: z
    .boolean()
    .optional()
    .describe('Whether a replica that has caught up need not wait for the lost hosts.'),
});

const server = z.strictObject({
  id: text,
  state: z.enum(['running', 'uninitialized', 'unreachable']),
  revision: revision.nullable(),
  voters: hosts,
  reportsNoLeader: z.boolean(),
  marks: z.array(z.enum(['stopped', 'moving', 'moved'])),
});

const node = z.strictObject({
  scope: text,
  instances: z.array(z.strictObject({ id: text, host: text })),
  leader: text.nullable(),
  isPaused: z.boolean(),
});

const facts = z.strictObject({
  host: text,
  bundle: text,
  recovery: text.describe("The name of the recovery's directory."),
  progress: z.strictObject({ state: text, latestRecovery: text.nullable() }),
  boot: text,
  uptime: seconds,
  time: seconds,
  addresses: text.describe('The new addresses, in the form of --moved.'),
  options: z.record(text, text),
  decisions: z.record(text, z.enum(['replace', 'retire'])),
  destroyedHosts: hosts,
  tokenWindow: z.enum(['never', 'always', 'if-needed']),
  servers: z.array(server),
  clients: z.array(z.strictObject({ id: text, state: z.enum(['running', 'stopped', 'silent']) })),
  source: z.enum(['local', 'backup', 'restored']),
  data: z.strictObject({
    digest: sha256.nullable(),
    fileRevision: revision.nullable(),
    isNewMachine: z.boolean(),
  }),
  backup: z
    .strictObject({
      file: text,
      digest: sha256,
      revision,
      created: seconds,
      member: text.nullable(),
      voters: hosts,
      hasCredentials: z.boolean(),
    })
    .nullable(),
  backups: z.array(
    z.strictObject({ path: text, revision: revision.nullable(), created: seconds.nullable() }),
  ),
  leaderSeenAt: revision.nullable(),
  earlier: z
    .strictObject({
      promotion: promotion.nullable(),
      wasHoldRequested: z.boolean(),
      invalidatesTokens: z.boolean(),
      restored: z.strictObject({ source: text, revision }).nullable(),
    })
    .nullable()
    .describe('What an earlier attempt at phase 1 has left.'),
  databases: z
    .strictObject({
      writtenAt: seconds.nullable(),
      incident: text.optional().describe('How far the last recovery had come, and its decisions.'),
      nodes: z.array(node),
    })
    .nullable(),
  orchestrator: z
    .union([
      z.strictObject({
        action: z.enum(['keep', 'force', 'create', 'replace']),
        dockerRoot: text,
        forceNewClusterOptions: z.array(text),
        stackDigest: sha256.optional(),
        settings: z.record(text, z.json()).optional(),
      }),
      z.strictObject({ lacksConfig: z.boolean() }),
    ])
    .describe('The Swarm, or else systemd.'),
});

/**
 * Builds the schema for one group of the effects that a restore plan predicts. `kinds` names the effects in the group,
 * and `fields` has their extra fields.
 */
const effect = <const Kinds extends readonly string[], Fields extends z.ZodRawShape>(
  kinds: Kinds,
  fields: Fields,
) => z.strictObject({ subject: text, kind: z.literal(kinds), text, ...fields });

const effects = z.discriminatedUnion('kind', [
  effect(['already-restored', 'from-backup', 'from-freshest'], { file: text, revision }),
  effect(['from-own-data', 'has-newer-data'], { revision }),
  effect(['from-unread-data', 'from-doubtful-data'], {}),
  effect(['data-age'], { seconds: seconds.nullable() }),
  effect(['rejoins-later', 'server-is-lost', 'stays-off'], {}),
  effect(['client-is-lost', 'restarts-in-phase-4', 'restarts-later'], {}),
  effect(['is-forced', 'is-created'], { host: text }),
  effect(['restarts-workers', 'has-leader'], {}),
  effect(['are-unknown', 'may-be-promoted', 'is-paused'], {}),
  effect(['keeps-primary'], { host: text, restarting: hosts }),
  effect(['is-promoted', 'is-promoted-if-caught-up'], { hosts, without: hosts }),
  effect(['is-lost', 'waits', 'is-held', 'is-promoted-if-running'], { hosts }),
]);

const step = z.enum([
  'save-snapshot',
  'take-backup',
  'stage-data',
  'repeat-phase-3',
  'keep-swarm',
  'force-new-cluster',
  'leave-swarm',
  'create-swarm',
  'stop-service',
  'install-config',
  'set-address',
  'install-credentials',
  'swap-data',
  'hold-promotions',
  'move-instances',
  'invalidate-tokens',
  'start-service',
]);

export const restorePlanSchema = z.strictObject({
  format: z.literal('restore-plan/1'),
  checksum: sha256.describe("Of the other fields, as jq -cS 'del(.checksum)' prints them."),
  source: z.enum(['own', 'backup', 'freshest', 'restored']),
  promotion,
  fence: hosts.describe('The servers that --fenced has to name when the plan is applied.'),
  survivors: hosts,
  steps: z.array(step),
  effects: z.array(effects),
  irreversible: z.array(
    z.strictObject({ kind: z.enum(['restarts-containers', 'accepts-writes', 'promotes']), text }),
  ),
  asksAboutPartition: z.boolean(),
  facts,
});

export type RestorePlan = z.infer<typeof restorePlanSchema>;
