// Decides whether the destinations of backups are somewhere else than on the servers.

import { createDiagnostic, type Diagnostic } from '../diagnostics/diagnostic.ts';
import { canonicalAddress } from './address.ts';
import type { ParsedInventory } from './parse.ts';

/** Returns the host or remote of a target, or null for a local path: both tools need a colon before any slash. */
export function getRemote(target: string): string | null {
  const match = /^(?:[^/:@]*@)?(?:\[([^\]]+)\]|([^/:]+)):/u.exec(target);
  return match?.[1] ?? match?.[2] ?? null;
}

/** Returns a note unless backups are copied to a place that would survive the loss of every server. */
export function checkOffHostCopy(
  { inventory, locate }: ParsedInventory,
  file: string,
): readonly Diagnostic[] {
  const { rsync, rclone } = inventory.before;
  const remote = getRemote(rsync ?? '') ?? '';
  const servers = inventory.hosts.filter(({ mode }) => mode === 'server');
  const names = [
    'localhost',
    '127.0.0.1',
    '::1',
    ...servers.flatMap(({ id, addresses }) => [id, ...addresses]),
  ];
  const isOnServer = names.includes(canonicalAddress(remote) ?? remote);
  if (rclone !== null || (rsync !== null && !isOnServer)) return [];
  const found = isOnServer
    ? `backups are copied only to the server ${remote}`
    : 'backups stay on the servers';
  return [
    createDiagnostic('INV062', [file, rsync === null ? null : locate(['before', 'rsync'])], {
      what: `${found}, so losing every server loses everything`,
      why: 'Without a backup, nothing can restore the Control Plane on new machines.',
      remedy:
        'Set before.rsync or before.rclone to a place outside the cluster, and before.recipients to encrypt the copies.',
    }),
  ];
}
