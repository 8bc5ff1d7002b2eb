// Prints the results of a lab run.

import type { Outcome, Scenario } from './stage.ts';

/** One row: a scenario, what it ran against, and how it went. */
export type Row = {
  readonly scenario: Scenario;
  /** `stand-in 1.0`, or a real binary's name and generation, the Docker engine, and the kind of power cut. */
  readonly against: string;
  /** Seconds for everything: building, losing, recovering, proving. */
  readonly total: number;
  readonly outcome: Outcome | null;
  readonly failure: string | null;
};

const heads = 'scenario,against,seconds,writable,API,logins,scripts,verdict,all';

/**
 * Prints the table. `seconds` covers only the recovery; `writable` and `API` are the times from
 * the first `--apply` to the first accepted write and to the first API response.
 */
export function printTable(rows: readonly Row[]): void {
  const head = heads.split(',');
  const lines = rows.map(({ scenario, against, total, outcome, failure }) => [
    `${scenario.name} ${scenario.title}`,
    against,
    ...[outcome?.seconds, outcome?.firstWrite, outcome?.api].map((value) =>
      value === undefined || Number.isNaN(value) ? '-' : value.toFixed(1),
    ),
    outcome === null ? '-' : String(outcome.logIns),
    outcome === null ? '-' : String(outcome.scriptRuns),
    failure === null ? (outcome?.verdict ?? 'recovered') : 'FAILED',
    `${total.toFixed(0)} s`,
  ]);
  const widths = head.map((_, column) =>
    Math.max(...[head, ...lines].map((line) => (line[column] ?? '').length)),
  );
  console.log('');
  for (const line of [head, ...lines]) {
    console.log(
      line
        .map((cell, column) => cell.padEnd(widths[column] ?? 0))
        .join('  ')
        .trimEnd(),
    );
  }
}
