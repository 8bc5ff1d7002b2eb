// The table at the end of a series of incidents.

import type { CutKind } from '../disks.ts';
import type { Result } from './recovery.ts';

export type Played = Result & {
  readonly name: string;
  readonly cutKind: CutKind;
  readonly seconds: number;
};

const agrees = ({ verdicts }: Played): boolean => verdicts.every((verdict) => verdict.agrees);

export const hasPassed = (played: Played): boolean =>
  played.failure === undefined && agrees(played);

const formatSeconds = (seconds?: number): string =>
  seconds === undefined ? '-' : `${seconds.toFixed(0)} s`;

const formatByNode = (figures: Result['gaps'], format: (figure: number) => string): string =>
  [...(figures ?? [])].map(([node, figure]) => `${node} ${format(figure)}`).join(', ') || '-';

function describeOutcome(played: Played): string {
  if (played.failure !== undefined) return agrees(played) ? 'FAILED' : 'FAILED, DISAGREE';
  return agrees(played) ? 'agree' : 'DISAGREE';
}

export function formatSummary(series: readonly Played[]): string {
  const rows = [
    [
      'INCIDENT',
      'SCRIPTS',
      'FINDINGS',
      'OUTCOME',
      'LONGEST GAP',
      'EARLY WRITES',
      'SCRIPT',
      'TASKS',
      'IN ALL',
    ],
    ...series.map((played) => [
      played.name,
      played.verdicts.map(({ status }) => status).join(', ') || '-',
      played.verdicts.map(({ findings }) => findings.length).join(', ') || '-',
      describeOutcome(played),
      formatByNode(played.gaps, (gap) => `${gap.toFixed(1)} s`),
      formatByNode(played.earlyWrites, String),
      ...[played.scriptSeconds, played.taskSeconds, played.seconds].map(formatSeconds),
    ]),
  ];
  const widthOf = (column: number): number =>
    Math.max(...rows.map((row) => row[column]?.length ?? 0));
  const lines = rows.map((row) =>
    row
      .map((cell, column) => cell.padEnd(widthOf(column)))
      .join('  ')
      .trimEnd(),
  );
  const disagreements = series.filter((played) => !agrees(played)).length;
  const failures = series.filter(({ failure }) => failure !== undefined).length;
  return [
    ...lines,
    ...new Set(series.map(({ cutKind }) => `power ${cutKind}`)),
    `recoveries: ${series.length}, with a disagreement: ${disagreements}, failed: ${failures}`,
  ].join('\n');
}
