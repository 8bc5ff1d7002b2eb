// The plan's schema and inferred types. A plan is plain JSON, with null for missing values.

import * as z from 'zod';
import { absolutePath, id, line, resolvedHost, type ValueOf, word } from '../cluster/hosts.ts';
import { quorumObject, recoveryChosen } from '../cluster/quorum.ts';
import {
  apiObject,
  beforeObject,
  orchestratorField,
  recoveryObject,
  swarmObject,
  systemdObject,
} from '../inventory/schema.ts';
import { bundledTools } from '../tools/tool.ts';
import { planFormat } from './format.ts';

const sha256 = line.regex(/^[0-9a-f]{64}$/u);

/** What a script does; `templates/scripts/` has a file for each. */
const role = z.enum([
  'check',
  'prepare',
  'restore',
  'rewrite',
  'start',
  'reattach',
  'remove',
  'join',
  'client-swarm',
  'client-restart',
  'client-clear',
  'client-join',
  'clients',
  'verify',
  'verify-databases',
  're-add',
  'promote',
  'repair',
  'snapshot',
  'rehearse',
  'install-timer',
  'undo',
  'from-backup',
  'new-swarm',
  'new-address',
]);
export type Role = ValueOf<typeof role>;

/** One script of the bundle. */
const scriptObject = z.strictObject({
  path: line.regex(/^([0-9a-z-]+\/)?[0-9a-z-]+\.sh$/u),
  role,
  /** The host whose folder has the script, or null if all hosts share it. */
  host: id.nullable(),
});
export type Script = ValueOf<typeof scriptObject>;

/** One run of a script in the recovery. A step is skipped if its target turns out to be the recovery host. */
const stepObject = z.strictObject({
  role,
  /** The host that the step acts on, or null for the recovery host. */
  target: id.nullable(),
  /** always: part of the expected recovery. if-needed: run only if recover.sh or the runbook says so. */
  when: z.enum(['always', 'if-needed']),
});
export type Step = ValueOf<typeof stepObject>;

/** The values every script may use. */
const clusterObject = z.strictObject({
  name: id,
  notes: z.string().nullable(),
  orchestrator: orchestratorField.unwrap(),
  systemd: systemdObject.unwrap(),
  stack: word,
  stackFile: swarmObject.unwrap().shape.stackFile.unwrap(),
  /** Docker's socket on every host. Swarm only. */
  dockerSocket: absolutePath.optional(),
  api: apiObject.unwrap(),
  /** The backup and monitoring settings. Plans of earlier releases lack them, and get the defaults. */
  before: beforeObject,
  /** Server-mode hosts first, then client-mode hosts, each by natural id order. */
  hosts: z.array(resolvedHost).min(1),
});

const settings = recoveryObject.unwrap().shape;
const snapshot = settings.snapshot.unwrap().shape;
const deadlines = settings.deadlines.unwrap().shape;

/** The inventory's recovery settings, with defaults applied. */
const planRecovery = z.strictObject({
  /** Null if any server can be the recovery host. */
  host: id.nullable(),
  chosen: recoveryChosen,
  /** Why this recovery host was chosen, in words, such as `named in the inventory`. */
  because: line,
  snapshot: z.strictObject({
    source: snapshot.source.unwrap(),
    path: snapshot.path.unwrap(),
    sha256: snapshot.sha256.unwrap(),
  }),
  /** The value for etcdutl's --bump-revision, or null to leave the revision as it is. */
  revisionBump: z.int().nullable(),
  rewriteMembership: settings.rewriteMembership.unwrap(),
  /** For how many seconds phase 3 lets running clients replace their old etcd auth tokens. 0 skips that step. */
  tokenWindow: settings.tokenWindow.unwrap(),
  rejoin: settings.rejoin.unwrap(),
  restart: settings.restart.unwrap(),
  repairRows: settings.repairRows,
  acceptZoneLoss: settings.acceptZoneLoss,
  owner: settings.owner.unwrap(),
  /** Timeouts, in seconds. */
  deadlines: z.strictObject({
    stop: deadlines.stop.unwrap(),
    swarm: deadlines.swarm.unwrap().optional(),
    etcd: deadlines.etcd.unwrap(),
    api: deadlines.api.unwrap(),
    fresh: deadlines.fresh.unwrap(),
    task: deadlines.task.unwrap(),
    join: deadlines.join.unwrap(),
  }),
  toolsDirectory: absolutePath.nullable(),
});

/** The quorum calculation. */
const planQuorum = quorumObject.omit({ alive: true }).extend({
  verdict: quorumObject.shape.verdict.exclude(['kept']),
});

/** What `plan compile` decides and `plan emit` turns into scripts. */
const planObject = z.strictObject({
  format: z.literal(planFormat),
  /** The digest of all other fields. It reveals an edit of plan.json, and identifies a directory as a bundle. */
  digest: sha256,
  /** The version of plan that compiled it. */
  compiler: line,
  /** `<cluster>-<recovery host>`, or only the cluster if any server can be the recovery host. */
  name: id,
  /**
   * The digest of the parsed inventory, with defaults filled in and hosts sorted, so reformatting the file does not
   * change it. Notes and zones are not part of it.
   */
  inventory: sha256,
  /** Names the directories of this plan's recoveries on the hosts. */
  runDigest: sha256,
  cluster: clusterObject,
  recovery: planRecovery,
  quorum: planQuorum,
  scripts: z.array(scriptObject).min(1),
  /** In the order of execution. */
  steps: z.array(stepObject).min(1),
  /** The bundled tools, if any. */
  tools: bundledTools.optional(),
});
export type Plan = ValueOf<typeof planObject>;

/** The JSON Schema (draft 2020-12) for plan.json. */
export function planSchema(): Readonly<Record<string, unknown>> {
  return {
    title: 'Plan of a recovery bundle',
    description: 'plan.json: written by "plan compile", read by "plan emit". It is not edited.',
    ...z.toJSONSchema(planObject, { target: 'draft-2020-12', reused: 'ref' }),
  };
}
