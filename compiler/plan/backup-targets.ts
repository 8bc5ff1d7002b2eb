// Decides which destinations the scripts of a plan copy backups to.

import { hasTargetPassword } from '../text/passwords.ts';
import type { Plan } from './ir.ts';

/**
 * Splits the backup destinations into those that get copies and those that are unsafe, which are `withheld`. An
 * inventory with an unsafe destination is rejected, but the plan.json of an earlier release can have one. Its scripts
 * then keep taking local backups, and report that destination.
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
