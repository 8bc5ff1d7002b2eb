// Decides to which off-host destinations the scripts copy backups.

import { hasTargetPassword } from '../text/passwords.ts';
import type { Plan } from './ir.ts';

/**
 * Returns the rsync and rclone destinations that get copies of backups. An unsafe destination is left out, and the
 * field `withheld` says why. A destination is unsafe in two cases:
 * - It contains a password.
 * - Its copies would be unencrypted, and the inventory does not allow that.
 * Validation rejects both, but the plan.json of an earlier release can have them. Local backups are still taken.
 */
export function selectBackupTargets(before: Plan['cluster']['before']) {
  const isExposed = before.recipients.length === 0 && before.allowUnencrypted !== true;
  const problems: string[] = [];
  const select = (program: 'rsync' | 'rclone') => {
    const target = before[program];
    if (target === null) return null;
    if (hasTargetPassword(target, program)) problems.push(`before.${program} contains a password`);
    else if (isExposed) problems.push(`before.${program} would get them unencrypted`);
    else return target;
    return null;
  };
  const [rsync, rclone] = [select('rsync'), select('rclone')];
  const withheld =
    problems.length === 0
      ? null
      : {
          what: `off-host copies of backups are withheld, because ${problems.join(' and ')}`,
          remedy: 'correct the inventory as "plan validate" says, and compile it again',
        };
  return { rsync, rclone, withheld };
}
