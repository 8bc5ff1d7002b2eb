// Checks whether backups are copied to a place outside the servers.

import { createDiagnostic, type Diagnostic } from '../diagnostics/diagnostic.ts';
import { canonicalAddress } from './address.ts';
import type { Locate } from './json.ts';
import type { Inventory } from './schema.ts';

/**
 * Returns the host or remote of a backup target, or null for a local path. rsync and rclone treat a target as remote
 * only if it has a colon before any slash.
 */
export function getBackupTargetHost(target: string): string | null {
  const match = /^(?:[^/:@]*@)?(?:\[([^\]]+)\]|([^/:]+)):/u.exec(target);
  return match?.[1] ?? match?.[2] ?? null;
}

/**
 * If an rsync target points at one of `hosts` or at localhost, returns the target's host name. Otherwise returns null.
 */
export function findTargetAmongHosts(
  {
    hosts,
  }: { readonly hosts: readonly { readonly id: string; readonly addresses: readonly string[] }[] },
  target: string,
): string | null {
  const remote = getBackupTargetHost(target.replace(/^rsync:\/\/([^/]+)/u, '$1:')) ?? '';
  const loopback = ['localhost', '127.0.0.1', '::1'];
  const names = [...loopback, ...hosts.flatMap(({ id, addresses }) => [id, ...addresses])];
  return names.includes(canonicalAddress(remote) ?? remote) ? remote : null;
}

/** Returns a diagnostic if losing every server would also lose every backup. */
export function checkOffHostCopy(
  { inventory, locate }: { readonly inventory: Inventory; readonly locate: Locate },
  file: string,
): readonly Diagnostic[] {
  const { rsync, rclone } = inventory.before;
  const hosts = inventory.hosts.filter(({ mode }) => mode === 'server');
  const server = findTargetAmongHosts({ hosts }, rsync ?? '');
  if (rclone !== null || (rsync !== null && server === null)) return [];
  const found =
    server === null
      ? 'backups stay on the servers'
      : `backups are copied only to the server ${server}`;
  return [
    createDiagnostic('INV062', [file, rsync === null ? null : locate(['before', 'rsync'])], {
      what: `${found}, so losing every server loses everything`,
      why: 'Without a backup, nothing can restore the Control Plane on new machines.',
      remedy:
        'Set before.rsync or before.rclone to a place outside the cluster, and before.recipients to encrypt the copies.',
    }),
  ];
}
