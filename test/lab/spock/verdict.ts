// Puts the scripts' final table beside the oracle's findings.

import { findTable } from '../database-table.ts';

export type Verdict = {
  readonly database: string;
  /** As in the scripts' table. */
  readonly status: string;
  readonly findings: readonly string[];
  /** The status is `ok` exactly if the oracle has found nothing. */
  readonly agrees: boolean;
  readonly lines: readonly string[];
};

export function compareVerdicts(
  database: string,
  output: string,
  findings: readonly string[],
): Verdict {
  const table = findTable(output);
  const row = table.map((line) => line.trim().split(/ {2,}/u)).find(([id]) => id === database);
  const status = row?.[1] ?? 'missing';
  const agrees = row !== undefined && (status === 'ok') === (findings.length === 0);
  const lines = [
    ...table.map((line) => `scripts | ${line}`),
    ...(findings.length === 0 ? ['nothing is wrong'] : findings).map(
      (line) => `oracle  | ${database}: ${line}`,
    ),
    `The scripts and the oracle ${agrees ? 'agree' : 'DISAGREE'} on ${database}.`,
  ];
  return { database, status, findings, agrees, lines };
}
