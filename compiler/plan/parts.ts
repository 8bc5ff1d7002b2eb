// Groups the scripts by purpose into parts, such as promotion or rollback. An auditor can sign each part separately.
// Before recover.sh runs a script, it prints the title of the script's part.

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

/** Returns the title of a group of scripts. "Row repair" becomes "Row comparison" if the inventory forbids repairs. */
export function getPartTitle(part: PartName, repairsRows: boolean): string {
  return part === 'repair' && !repairsRows ? 'Row comparison' : partTitles[part];
}

const rejoiningRoles: readonly Role[] = ['reattach', 'client-swarm', 'client-restart', 'clients'];

/**
 * Returns the title that recover.sh prints before a script. It is usually the title of the script's section in
 * AUDIT.md. Scripts that rejoin hosts get another title: their section is "Restoring quorum", but quorum is already
 * back when they run.
 */
export function getPrintedTitle(role: Role, repairsRows: boolean): string {
  if (rejoiningRoles.includes(role)) return 'Rejoining hosts';
  return getPartTitle(partOfRole[role], repairsRows);
}
