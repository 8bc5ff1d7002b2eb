// Describes, in plain text, how each setting affects a recovery, and which losses a bundle does not cover.

import { findTargetAmongHosts, getBackupTargetHost } from '../inventory/off-host.ts';
import { type InventoryText, recoveryObject } from '../inventory/schema.ts';
import { findZoneWithAllBackups, formatZoneRisk, listZoneRisks } from '../inventory/zone-risks.ts';
import { selectBackupTargets } from '../plan/backup-targets.ts';
import { pluralize } from '../text/pluralize.ts';
import type { Setting } from './list.ts';

export interface Consequence {
  readonly text: string;
  /** Whether the effect makes a recovery less safe or less complete. */
  readonly isWarning: boolean;
}

type Describe = (inventory: InventoryText, setting: Setting) => Consequence;

/** Returns the effect of a setting as plain information, and not as a warning. */
const note = (text: string): Consequence => ({ text, isWarning: false });
const warning = (text: string): Consequence => ({ text, isWarning: true });
/** Describes a setting whose effect does not depend on its value. */
const always =
  (consequence: Consequence): Describe =>
  () =>
    consequence;
/** Describes a setting that the scripts compare with the real cluster. `what` says which value it must have. */
const describeAsMustMatchCluster = (what: string) =>
  always(note(`It must be ${what}, or the scripts refuse to run.`));
const noEffect = always(note('No script depends on this setting.'));
const usual = recoveryObject.parse({});

/**
 * Maps each setting to a description of its effect, which applies when the setting differs from its default. A test
 * checks that every key of the inventory has an entry here, either directly or through its parent object.
 */
export const consequences: Readonly<Record<string, Describe>> = {
  $schema: noEffect,
  notes: noEffect,
  cluster: always(
    note(
      'The timers and backups are named after the cluster. Timers with the old name keep running until you remove them.',
    ),
  ),
  orchestrator: always(
    note('Lost hosts start at boot with their old data, so power them on one at a time.'),
  ),
  'swarm.stack': describeAsMustMatchCluster('the name of the deployed stack'),
  'swarm.stackFile': always(
    note('Backups contain this file, and a new Swarm deploys it. Keep it current on every server.'),
  ),
  'swarm.dockerSocket': describeAsMustMatchCluster("Docker's socket on every host"),
  systemd: describeAsMustMatchCluster('what the Control Plane uses on every host'),
  api: always(
    note(
      'The scripts call the API over TLS. Every host needs these files, and backups contain them.',
    ),
  ),
  'hosts[].id': describeAsMustMatchCluster("the Control Plane's host ID"),
  'hosts[].addresses': describeAsMustMatchCluster(
    "the machine's addresses, starting with the one that etcd uses",
  ),
  'hosts[].mode': always(note('It decides whether the host counts for quorum.')),
  'hosts[].dataDirectory': describeAsMustMatchCluster("the Control Plane's data directory"),
  'hosts[].ports': describeAsMustMatchCluster("the Control Plane's port"),
  'hosts[].service': describeAsMustMatchCluster("the Control Plane's service"),
  'hosts[].machineId': always(
    note('The scripts refuse to run on any other machine, except for a replacement.'),
  ),
  'hosts[].state': always(
    note('The bundle applies only to an incident that leaves the host in this state.'),
  ),
  'hosts[].zone': noEffect,
  'hosts[].notes': noEffect,
  'recovery.host': always(note('Only this server can be the recovery host.')),
  'recovery.because': noEffect,
  'recovery.snapshot.source': ({ recovery }) =>
    recovery.snapshot.source === 'salvage'
      ? note("The recovery host's own data is restored.")
      : warning(
          'A file is restored even if the recovery host has newer data, so later Control Plane changes are lost.',
        ),
  'recovery.snapshot.path': always(note('Phase 1 stops unless the recovery host has this file.')),
  'recovery.snapshot.sha256': always(note('Phase 1 stops if the file has another checksum.')),
  'recovery.revisionBump': ({ recovery: { revisionBump } }) =>
    revisionBump === 'none' || revisionBump < Number(usual.revisionBump)
      ? warning(
          "etcd's revision can go backwards. Patroni and the Control Plane then miss changes until you restart them.",
        )
      : note("etcd's revision jumps further than usual, which is harmless."),
  'recovery.rewriteMembership': always(
    warning('Phase 3 does not force etcd to a single member. It only checks that etcd has one.'),
  ),
  'recovery.tokenWindow': ({ recovery: { tokenWindow } }) =>
    tokenWindow < usual.tokenWindow
      ? warning(
          'Surviving databases may keep an old etcd login, and stay read-only until you restart them.',
        )
      : warning(`The outage lasts ${tokenWindow - usual.tokenWindow} s longer.`),
  'recovery.rejoin': always(
    warning(
      'Every other server is removed, even if its disk is intact. That drops its database nodes, with any rows that only they had.',
    ),
  ),
  'recovery.restart': ({ orchestrator, recovery }) => {
    if (orchestrator === 'systemd') return note('It has no effect on systemd.');
    return recovery.restart === 'none'
      ? warning('Client hosts may keep using the etcd endpoints from before the incident.')
      : warning('The API goes down a second time, while all hosts restart.');
  },
  'recovery.repairRows': always(
    note('Rows that a node has missed are reported, and you correct them yourself.'),
  ),
  'recovery.acceptZoneLoss': always(
    note('The loss of one of these zones may lose quorum, and plan does not warn of that.'),
  ),
  'recovery.owner': always(
    note('The restored data gets this owner. The Control Plane must be able to write it.'),
  ),
  'recovery.deadlines': (_, { key, value }) => {
    const standard = usual.deadlines[key.split('.')[2] as keyof typeof usual.deadlines];
    return Number(value) < standard
      ? warning(
          `This wait times out after ${value} s instead of ${standard} s, which can stop a recovery that is only slow.`,
        )
      : note(`A step that hangs is reported after ${value} s instead of ${standard} s.`);
  },
  'recovery.tools': always(note("Every host needs etcd's tools in this directory.")),
  'before.schedule': describeBackupRetention,
  'before.keep': describeBackupRetention,
  'before.hour': always(
    note('Daily backups begin at this hour, and the weekly rehearsal an hour later.'),
  ),
  'before.share': ({ before }) =>
    note(`Older backups are deleted once they take ${before.share}% of the disk.`),
  'before.rsync': (inventory) => describeBackupTarget(inventory, 'rsync'),
  'before.rclone': (inventory) => describeBackupTarget(inventory, 'rclone'),
  'before.proxy': always(note('rclone sends the backups through this proxy.')),
  'before.recipients': always(
    note('Off-host copies are encrypted. Without one of the private keys, they are useless.'),
  ),
  'before.allowUnencrypted': always(
    note('Off-host copies are sent even if before.recipients is empty.'),
  ),
  'before.files': always(note('Every backup also contains these files.')),
};

export function describeSettingEffect(inventory: InventoryText, setting: Setting): Consequence {
  const describe = consequences[setting.key] ?? consequences[setting.key.replace(/\.\w+$/u, '')];
  if (describe === undefined) throw new Error(`${setting.key} has no description of its effect`);
  return describe(inventory, setting);
}

/**
 * Says how far back the backups go. Warns if that is less than three days, because damage can go unnoticed over a
 * weekend.
 */
function describeBackupRetention({ before: { schedule, keep } }: InventoryText): Consequence {
  const isHourly = schedule === 'hourly';
  const text = `A server's backups go back ${pluralize(keep, isHourly ? 'hour' : 'day')}.`;
  return keep < (isHourly ? 72 : 3)
    ? warning(`${text} For damage that is noticed later, only an off-host copy can help.`)
    : note(text);
}

function describeBackupTarget(inventory: InventoryText, program: 'rsync' | 'rclone'): Consequence {
  const target = inventory.before[program] ?? '';
  const host = program === 'rsync' ? findTargetAmongHosts(inventory, target) : null;
  if (getBackupTargetHost(target) === null)
    return warning(
      'Without a colon, this is a local directory. Unless it is a network share, no backup leaves the host.',
    );
  if (host !== null)
    return warning(`${host} is part of this cluster, so the copies can be lost with it.`);
  if (selectBackupTargets(inventory.before)[program] === null)
    return warning('No backup is copied to this destination.');
  return note('Each backup is copied to this destination.');
}

/** Lists the losses that the bundle cannot recover from, and the risks that come from a combination of settings. */
export function listUncoveredRisks(inventory: InventoryText): readonly Consequence[] {
  const { hosts, recovery, before } = inventory;
  const isIncident = hosts.some(({ state }) => state !== null);
  const programs = (['rsync', 'rclone'] as const).filter((name) => before[name] !== null);
  const { rsync, rclone, withheld } = selectBackupTargets(before);
  const backupZone = findZoneWithAllBackups(inventory);
  const shortcomings = [
    ...listZoneRisks(inventory).map((risk) => warning(formatZoneRisk(risk))),
    (isIncident || recovery.host !== null) &&
      warning(
        `This bundle works only if ${recovery.host ?? 'its recovery host'} survives, or a new machine gets its backup. For any survivor, compile it without recovery.host, --lost and the hosts' states.`,
      ),
    programs.every((name) => describeBackupTarget(inventory, name).isWarning) &&
      warning(
        `No backup ${programs.length === 0 ? 'leaves' : 'is sure to leave'} the cluster, so losing every server loses the Control Plane for good. Point before.rsync or before.rclone at a remote place.`,
      ),
    withheld !== null && warning(`The ${withheld.what}. To send them, ${withheld.remedy}.`),
    (rsync ?? rclone) !== null &&
      before.recipients.length === 0 &&
      warning(
        "The copies are not encrypted, and contain the cluster's CA key and database passwords. Set before.recipients.",
      ),
    backupZone?.isCertain === false &&
      note(
        `Every server is in zone ${backupZone.zone}. plan cannot tell where the copies of the backups are, so check that they are outside it.`,
      ),
    note(
      'Postgres data is not backed up. A database that loses every node needs its own pgBackRest repository.',
    ),
    note('Commits that only a destroyed disk had are lost.'),
  ];
  return shortcomings.filter((shortcoming) => shortcoming !== false);
}
