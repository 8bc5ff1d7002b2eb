// Groups the scripts into parts, such as promotion or rollback. An auditor can sign each part separately, and
// recover.sh prints the title of a part before it runs a script of that part.

import type { Role } from './ir.ts';

export const partTitles = {
  quorum: 'Restoring quorum',
  verification: 'Verification',
  promotion: 'Promotion',
  repair: 'Row repair',
  hosts: 'Replacing hosts',
  nodes: 'Rebuilding database nodes',
  rollback: 'Rollback',
  backups: 'Backups and monitoring',
} as const;

export type PartName = keyof typeof partTitles;

export const partOfRole: Readonly<Record<Role, PartName>> = {
  check: 'quorum',
  'from-backup': 'quorum',
  'new-swarm': 'quorum',
  'new-address': 'quorum',
  prepare: 'quorum',
  restore: 'quorum',
  rewrite: 'quorum',
  start: 'quorum',
  reattach: 'quorum',
  'client-swarm': 'quorum',
  'client-restart': 'quorum',
  clients: 'quorum',
  verify: 'verification',
  'verify-databases': 'verification',
  promote: 'promotion',
  repair: 'repair',
  remove: 'hosts',
  join: 'hosts',
  'client-clear': 'hosts',
  'client-join': 'hosts',
  're-add': 'nodes',
  undo: 'rollback',
  snapshot: 'backups',
  rehearse: 'backups',
  'install-timer': 'backups',
};

export function getPartTitle(part: PartName, repairsRows: boolean): string {
  return part === 'repair' && !repairsRows ? 'Row comparison' : partTitles[part];
}

const rejoiningRoles: readonly Role[] = ['reattach', 'client-swarm', 'client-restart', 'clients'];

/**
 * Returns the title that recover.sh prints before a script. The audit lists the scripts that rejoin hosts under
 * restoring quorum, but they run after quorum is back, so they get a title of their own.
 */
export function getPrintedTitle(role: Role, repairsRows: boolean): string {
  if (rejoiningRoles.includes(role)) return 'Rejoining hosts';
  return getPartTitle(partOfRole[role], repairsRows);
}
