// The backup schedule, as the scripts in before/ and the runbook need it.

import { selectBackupTargets } from '../../plan/backup-targets.ts';
import type { Plan } from '../../plan/ir.ts';
import { pluralize } from '../../text/pluralize.ts';

/** Returns the values about backups that templates read, such as the schedule and the off-host destinations. */
export function buildBackupView({ cluster: { before, api } }: Plan) {
  const hourly = before.schedule === 'hourly';
  const backupHour = hourly ? '*' : formatHour(before.hour);
  const rehearsalHour = formatHour(before.hour + 1);
  const apiFiles = api.scheme === 'https' ? [api.caCert, api.clientCert, api.clientKey] : [];
  const selected = selectBackupTargets(before);
  const rsync = addTrailingSlash(selected.rsync);
  const rclone = addTrailingSlash(selected.rclone);
  return {
    backup: {
      period: hourly ? 'hour' : 'day',
      when: hourly ? 'Every hour' : `Daily at ${backupHour}:00`,
      reach: pluralize(before.keep, hourly ? 'hour' : 'day'),
      reachInHours: before.keep * (hourly ? 1 : 24),
      rehearsalTime: `${rehearsalHour}:30`,
      offHost: [selected.rsync, selected.rclone].filter((target) => target !== null).join(' and '),
      withheld: selected.withheld,
      rsync,
      rclone,
      targets: [
        { program: 'rsync', target: rsync },
        { program: 'rclone', target: rclone },
      ].filter(({ target }) => target !== ''),
      proxy: before.proxy ?? '',
      files: [...new Set([...apiFiles, ...before.files])],
      calendar: { snapshot: `*-*-* ${backupHour}:00`, rehearse: `Sun *-*-* ${rehearsalHour}:30` },
      cron: { snapshot: `20 ${backupHour} * * *`, rehearse: `50 ${rehearsalHour} * * 0` },
    },
  };
}

function formatHour(hour: number): string {
  return String(hour % 24).padStart(2, '0');
}

/**
 * Adds a trailing slash to a backup destination. Without the slash, rsync treats a destination that does not exist yet
 * as a file name, so each backup would overwrite the last.
 */
function addTrailingSlash(target: string | null): string {
  if (target === null) return '';
  return /[/:]$/u.test(target) ? target : `${target}/`;
}
