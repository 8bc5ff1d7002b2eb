// The schema of plan.json, and the types inferred from it. Missing values are null.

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

/** The kinds of script, called roles. `templates/scripts/` has a template for each. */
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

/** One run of a script in the recovery. A step is skipped if its `target` ends up being the recovery host. */
const stepObject = z.strictObject({
  role,
  /** The host that the step acts on, or null for the recovery host. */
  target: id.nullable(),
  /** always: part of the expected recovery. if-needed: run only if recover.sh or the runbook says so. */
  when: z.enum(['always', 'if-needed']),
});
export type Step = ValueOf<typeof stepObject>;

/** The facts about the cluster that any script may use. */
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
  /**
   * The backup and monitoring settings. A plan.json of an earlier release may lack them, and then gets the defaults.
   */
  before: beforeObject,
  /** The servers, and then the client hosts. Each group is sorted by ID, with host-2 before host-10. */
  hosts: z.array(resolvedHost).min(1),
});

const settings = recoveryObject.unwrap().shape;
const snapshot = settings.snapshot.unwrap().shape;
const deadlines = settings.deadlines.unwrap().shape;

/** The inventory's recovery settings, with defaults applied. */
const planRecovery = z.strictObject({
  /** The recovery host, or null if any server can be the recovery host. */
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
  /** How many seconds phase 3 gives Patroni and the client hosts to log in to etcd again. 0 skips the wait. */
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

/** Which servers vote, how many are needed for quorum, and which are lost. */
const planQuorum = quorumObject.omit({ alive: true }).extend({
  verdict: quorumObject.shape.verdict.exclude(['kept']),
});

/** The schema of plan.json, which `plan compile` writes and `plan emit` turns into scripts. */
const planObject = z.strictObject({
  format: z.literal(planFormat),
  /** The digest of all other fields. It reveals an edit of plan.json, and identifies a directory as a bundle. */
  digest: sha256,
  /** The release of plan that wrote this file. */
  compiler: line,
  /**
   * The bundle's name: `<cluster>-<recovery host>`, or just the cluster's name if any server can be the recovery host.
   */
  name: id,
  /**
   * The digest of the inventory, without its notes and zones. Defaults are filled in and hosts are sorted first, so
   * reformatting the file does not change the digest.
   */
  inventory: sha256,
  /** A second digest of the inventory, used in the names of the recovery directories on the hosts. */
  runDigest: sha256,
  cluster: clusterObject,
  recovery: planRecovery,
  quorum: planQuorum,
  scripts: z.array(scriptObject).min(1),
  /** The steps of a recovery, in the order of execution. */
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
