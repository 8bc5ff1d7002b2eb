// Rules for the snapshot to restore and for scheduled backups.

import type { Diagnostic } from '../../diagnostics/diagnostic.ts';
import { getBackupTargetHost } from '../off-host.ts';
import { isInside, tidyDirectory } from '../path.ts';
import { exampleRecipient } from '../schema.ts';
import {
  type Draft,
  findRecoveryHost,
  formatHostName,
  listPossibleRecoveryHosts,
  type Reporter,
  type Rule,
} from './draft.ts';

export const snapshotRules: readonly Rule[] = [
  checkSnapshotSource,
  checkNewMachineInputs,
  checkSnapshotLocation,
  checkForLocalBackupTargets,
  checkForUrlBackupTargets,
  checkBackupEncryption,
  rejectExampleBackupKey,
];

/** Checks that the settings `source`, `path` and `sha256` of recovery.snapshot fit together. */
function checkSnapshotSource(draft: Draft, report: Reporter): readonly Diagnostic[] {
  const { source, path, sha256 } = draft.recovery.snapshot ?? {};
  const at = (key: string) => ['recovery', 'snapshot', key];
  const found: Diagnostic[] = [];
  if (source !== undefined && path === null && (source === 'saved' || source === 'raw')) {
    found.push(
      report('INV037', at('source'), {
        what: `snapshot source "${source}" has no path`,
        why: 'This source reads a file on the recovery host.',
        remedy: 'Set "path" to the absolute path of the file on the recovery host.',
      }),
    );
  }
  if (source === 'salvage' && typeof path === 'string') {
    found.push(
      report('INV038', at('path'), {
        what: 'snapshot source "salvage" reads no file, but there is a path',
        why: 'The file would be ignored.',
        remedy: 'Use source "saved" to restore the file, or "freshest" to compare both.',
      }),
    );
  }
  if (typeof sha256 === 'string' && path === null) {
    found.push(
      report('INV038', at('sha256'), {
        what: 'there is a SHA-256, but no snapshot path',
        why: 'The SHA-256 only serves to verify the file that "path" names.',
        remedy: 'Set the path, or remove the SHA-256.',
      }),
    );
  }
  return found;
}

/**
 * Checks that the inventory names a backup and a stack file if the recovery host is a new machine. A new machine needs
 * the backup because it has no etcd data, and the stack file to set up its Swarm.
 */
function checkNewMachineInputs(draft: Draft, report: Reporter): readonly Diagnostic[] {
  const host = findRecoveryHost(draft);
  if (host === null || host.state !== 'replaced') return [];
  // If another server is alive, a new machine is the wrong recovery host. Another rule reports that mistake.
  if (draft.hosts.some(({ mode, state }) => mode === 'server' && state === 'alive')) return [];
  const { source, path } = draft.recovery.snapshot ?? {};
  const found: Diagnostic[] = [];
  if (source === 'salvage' || (source === 'freshest' && path === null)) {
    found.push(
      report('INV036', ['recovery', 'snapshot', 'source'], {
        what:
          `snapshot source "${source}"${source === 'freshest' ? ' without a path' : ''}, ` +
          `but recovery host ${host.id} is a new machine`,
        why: 'A new machine has no etcd data of its own.',
        remedy: 'Copy a saved snapshot to this machine, and set source "saved" and its path.',
      }),
    );
  }
  if (draft.orchestrator === 'swarm' && draft.swarm.stackFile === null) {
    found.push(
      report('INV039', ['swarm'], {
        what: `recovery host ${host.id} is a new machine, but there is no stack file`,
        why: 'The Swarm is lost too. A new one is created from the stack file.',
        remedy: 'Copy the stack file to this machine and set "swarm.stackFile" to its path.',
      }),
    );
  }
  return found;
}

/** Rejects a snapshot file inside the directory that the restore renames. */
function checkSnapshotLocation(draft: Draft, report: Reporter): readonly Diagnostic[] {
  const path = draft.recovery.snapshot?.path;
  if (typeof path !== 'string') return [];
  const host = listPossibleRecoveryHosts(draft).find(
    ({ dataDirectory }) => dataDirectory && isInside(path, `${dataDirectory}/etcd`),
  );
  if (host === undefined) return [];
  return [
    report('INV040', ['recovery', 'snapshot', 'path'], {
      what: `the snapshot is in ${host.dataDirectory}/etcd of ${formatHostName(host)}`,
      why: 'The restore renames this directory first.',
      remedy:
        'For the data of the host itself, use source "salvage". Otherwise copy the file to another directory.',
    }),
  ];
}

const targetForms = { rsync: 'USER@HOST:DIRECTORY', rclone: 'REMOTE:PATH' } as const;

/**
 * Whether a backup target is certainly on the server itself. An absolute path may be a mounted share, so it counts as
 * local only under /tmp, /var/tmp or a data directory.
 */
function isLocalTarget({ hosts }: Draft, target: string): boolean {
  const localDirectories = [
    '/tmp',
    '/var/tmp',
    ...hosts.flatMap((host) => host.dataDirectory ?? []),
  ];
  if (target.startsWith('/')) {
    return localDirectories.some((directory) => isInside(tidyDirectory(target), directory));
  }
  return getBackupTargetHost(target) === null;
}

function checkForLocalBackupTargets(draft: Draft, report: Reporter): readonly Diagnostic[] {
  return (['rsync', 'rclone'] as const).flatMap((tool) => {
    const target = draft.before[tool];
    if (typeof target !== 'string' || !isLocalTarget(draft, target)) return [];
    return report('INV059', ['before', tool], {
      what: `before.${tool} is ${target}, which is a directory on the server itself`,
      why: 'The copies would be lost together with the server.',
      remedy: `Write ${targetForms[tool]}, with a colon, or the absolute path of a mounted share.`,
    });
  });
}

function checkForUrlBackupTargets({ before }: Draft, report: Reporter): readonly Diagnostic[] {
  return (['rsync', 'rclone'] as const).flatMap((tool) => {
    const [, scheme] = /^([a-z][a-z0-9+]*):\/\//iu.exec(before[tool] ?? '') ?? [];
    if (scheme === undefined || (tool === 'rsync' && scheme.toLowerCase() === 'rsync')) return [];
    return report('INV065', ['before', tool], {
      what: `before.${tool} is written as a URL`,
      why: `${tool} takes it for a path on a ${tool === 'rsync' ? 'host' : 'remote'} named "${scheme}".`,
      remedy: /ssh|sftp|scp/iu.test(scheme)
        ? `Set before.rsync to ${targetForms.rsync}. A port belongs in root's SSH configuration.`
        : `Create a remote with "sudo rclone config" on each server, and set before.rclone to ${targetForms.rclone}.`,
    });
  });
}

/**
 * Rejects off-host backups without an encryption key, unless allowUnencrypted is set. An empty `recipients` list does
 * not count as consent to unencrypted copies, because that list is empty by default.
 */
function checkBackupEncryption(draft: Draft, report: Reporter): readonly Diagnostic[] {
  const { before } = draft;
  if (before.recipients?.length !== 0 || before.allowUnencrypted === true) return [];
  return (['rsync', 'rclone'] as const)
    .filter((tool) => typeof before[tool] === 'string')
    .map((tool) =>
      report('INV058', ['before', tool], {
        what: `backups would be copied to ${before[tool]} unencrypted`,
        why: 'They contain the cluster CA key and the credentials stored in etcd.',
        remedy:
          'Run "age-keygen -o KEYFILE" and add the public key to before.recipients. To send them unencrypted, set before.allowUnencrypted to true.',
      }),
    );
}

/** Rejects the schema's example key, because nobody has its private key. Editors offer that key as a completion. */
function rejectExampleBackupKey({ before }: Draft, report: Reporter): readonly Diagnostic[] {
  const index = before.recipients?.indexOf(exampleRecipient) ?? -1;
  if (index < 0) return [];
  return [
    report('INV015', ['before', 'recipients', index], {
      what: 'this recipient is the example from the documentation',
      why: 'You do not have its private key, so you could not decrypt the backups.',
      remedy: 'Run "age-keygen -o KEYFILE" and use the public key that it prints.',
    }),
  ];
}
