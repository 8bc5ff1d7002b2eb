// Says in plain words what each part of the audit, such as promotion or rollback, may change. Each part can be signed
// separately. test/compiler/emit/review-overview.test.ts compares these descriptions with the changes that the scripts
// declare.

import { parseOldScriptName } from '../earlier/names.ts';
import { selectBackupTargets } from '../plan/backup-targets.ts';
import type { Plan, Role } from '../plan/ir.ts';
import { getScriptRole } from '../plan/jobs.ts';
import { getPartTitle, type PartName, partOfRole, partTitles } from '../plan/parts.ts';
import { getSetting } from '../settings/list.ts';

export interface ReviewPart {
  readonly name: PartName;
  readonly title: string;
  readonly when: string;
  readonly etcd: string;
  readonly hosts: string;
  readonly data: string;
  /** Describes the part's changes that cannot be undone. Empty if there are none. */
  readonly irreversible: string;
}

/**
 * Returns which kind of script is at this path, in a bundle of any release. Returns undefined for scripts such as
 * triage.sh and recover.sh.
 */
function findScriptRole(path: string): Role | undefined {
  return getScriptRole(path) ?? parseOldScriptName(path)?.role;
}

/**
 * Whether a typical recovery runs this script although plan.json does not list it as a step. That is true of triage.sh
 * and recover.sh, which the operator runs, and of promote.sh, which other scripts start.
 */
export function isUnlistedUsualScript(path: string): boolean {
  return (
    isRecoverScript(path) || /(?:^|\/)triage\.sh$/u.test(path) || findScriptRole(path) === 'promote'
  );
}

function isRecoverScript(path: string): boolean {
  return /(?:^|\/)recover\.sh$/u.test(path);
}

/**
 * Returns the section of the audit that lists a script. Scripts that are not in plan.json, such as triage.sh, go under
 * "Backups and monitoring". The exceptions are recover.sh and remote.sh, which go under "Restoring quorum".
 */
export function getAuditPartOf(path: string): PartName {
  const role = findScriptRole(path);
  if (role !== undefined) return partOfRole[role];
  return isRecoverScript(path) || path === 'remote.sh' ? 'quorum' : 'backups';
}

/**
 * Describes each section of the audit, in reading order. The descriptions are inserted into Markdown without escaping,
 * so they must not contain inventory values.
 */
export function describeAuditParts({ cluster, recovery }: Plan): readonly ReviewPart[] {
  const swarm = cluster.orchestrator === 'swarm';
  const repairsRows = getSetting(recovery, 'repairRows');
  const { rsync, rclone } = selectBackupTargets(cluster.before);
  const copiesBackups = (rsync ?? rclone) !== null;
  const onSwarm = (words: string) => (swarm ? words : '');
  const ifRepairing = (words: string) => (repairsRows ? words : '');
  const queries = swarm ? 'Runs short-lived containers for queries.' : 'Nothing.';
  return [
    {
      name: 'quorum',
      title: partTitles.quorum,
      when: 'always',
      etcd: "Replaces its data with a snapshot, and keeps the old data. Resets the members, and may defragment it and clear its alarms. Holds Patroni's leader keys, suspends the logins of lost instances, and adds its own keys.",
      hosts: `Kills and restarts the Control Plane, and edits configuration files. Makes writes to credentials synchronous. Signs a certificate if a host has moved.${onSwarm(" May force a new Swarm cluster or create an empty Swarm, restarting the host's containers and briefly blocking Docker's gossip with other nodes. Runs short-lived containers.")}`,
      data: 'Changes no row. Databases may be down or read-only meanwhile.',
      irreversible: `${onSwarm('Forcing a new Swarm cluster, creating or leaving a Swarm, and removing its old nodes. ')}Starting the restored cluster, and letting a second server rejoin it.`,
    },
    {
      name: 'verification',
      title: partTitles.verification,
      when: 'always',
      etcd: 'Only its own keys.',
      hosts: swarm
        ? 'Restarts the Control Plane, and edits Swarm nodes and services. Runs short-lived containers for queries.'
        : 'Kills and restarts the Control Plane on the recovery host, so that Patroni learns the new etcd members.',
      data: `Changes no row${ifRepairing(', but may start a repair')}. Writes markers to the WAL, even in a dry run. Ends dead replication sessions.`,
      irreversible: '',
    },
    {
      name: 'promotion',
      title: partTitles.promotion,
      when: 'a node with replicas has lost an instance',
      etcd: "Hands Patroni's leader key to the most advanced instance. Suspends and restores logins, and adds its own keys.",
      hosts: `May restart Postgres, and set aside the data of an instance that has diverged. ${swarm ? 'Runs short-lived containers.' : 'Edits its configuration if a host has moved.'}`,
      data: 'Changes no row, but may pause writes and skip sequence values. Recreates replication slots, and ends their sessions.',
      irreversible:
        'After a promotion, commits that only the old primary had are missing; if it returns, its data is kept for you to read. Sequences skip up to 10,000 values, slots are dropped and recreated, and each subscription resumes at a new position.',
    },
    {
      name: 'repair',
      title: getPartTitle('repair', repairsRows),
      when: 'a node may have missed commits',
      etcd: 'Only its own keys.',
      hosts: queries,
      data: repairsRows
        ? '**Inserts, updates and deletes rows**, once you have approved that plan. Reads whole tables, may lock them, and adds its own schemas.'
        : 'Changes no row, because the inventory forbids it. Reads whole tables, and adds its own schema while it compares them.',
      irreversible: '',
    },
    {
      name: 'hosts',
      title: partTitles.hosts,
      when: 'the operator replaces or retires a host',
      etcd: "Removes and adds members, and deletes logins and leader keys. Edits the Control Plane's internal keys, and its own keys.",
      hosts: `Kills and starts the Control Plane, edits configuration files, and sets old data aside. Makes writes to credentials synchronous. Runs df and sync through Postgres.${onSwarm(' Edits Swarm nodes. Runs short-lived containers.')}`,
      data: `**Drops a destroyed host's database nodes**, with any rows that only they had. **Deletes a database** if you name it. May ${ifRepairing('repair rows, ')}pause writes and rename slots.`,
      irreversible: `Removing hosts, with their logins${onSwarm(', Swarm nodes')}, slots and database nodes. Rows that only those nodes had are lost. If an option asks for them: deleted databases, and a cancelled task of the Control Plane.`,
    },
    {
      name: 'nodes',
      title: partTitles.nodes,
      when: 'after a replacement',
      etcd: "Edits the Control Plane's internal keys, and its own keys. Deletes the logins and leader keys of dropped nodes.",
      hosts: `Has the Control Plane create, restart and delete database instances. Runs shell commands through Postgres.${swarm ? ' Runs short-lived containers.' : ' May restart a new node through Patroni.'}`,
      data: `Copies or restores a node, with its sequences, grants and slots. Edits Spock's catalogs, and ends its dead sessions. May ${ifRepairing('repair rows and ')}pause writes. **Drops a node** that is lost or named. **Deletes a database** you name.`,
      irreversible:
        'Dropping lost, half-added or named database nodes, with their logins and slots. If an option asks for them: deleted databases, and a cancelled task of the Control Plane.',
    },
    {
      name: 'rollback',
      title: partTitles.rollback,
      when: 'on request',
      etcd: 'Puts the original data back, and keeps the restored data.',
      hosts: `Kills the Control Plane, puts its configuration back, and leaves it stopped.${onSwarm(" May unblock Docker's gossip.")}`,
      data: 'Changes no row. Stops any Postgres that could be promoted wrongly.',
      irreversible: 'The cluster loses what was written to etcd since the restore.',
    },
    {
      name: 'backups',
      title: partTitles.backups,
      when: 'before an incident',
      etcd: 'Saves snapshots, and adds its own keys.',
      hosts: `Installs timers${swarm ? '' : ' and a start guard'}. Writes backups, which contain the CA key${copiesBackups ? ', and copies them' : ''}.${onSwarm(" Runs short-lived containers, and may lower the Swarm's snapshot interval. serve-images.sh starts a registry on loopback, and points your registry's name at it.")}`,
      data: 'Changes no row.',
      irreversible: 'Deleting expired backups.',
    },
  ];
}
