// Maps each step of pgEdge's Total Quorum Loss Recovery Guide to the scripts that perform it.

import type { Plan, Role } from '../../plan/ir.ts';
import { jobs } from '../../plan/jobs.ts';
import { type Command, listCommands } from '../../plan/steps.ts';
import { memoize } from '../../text/memoize.ts';
import { summarizeScript } from '../parts.ts';
import { render } from '../render.ts';
import { buildPlanView } from '../scripts/view.ts';
import type { Templates } from '../templates.ts';

/** A section of pgEdge's recovery guide, and the scripts of this bundle that perform it. */
export interface GuideRow {
  readonly guide: string;
  readonly title: string;
  readonly scripts: readonly (Pick<Command, 'path' | 'options' | 'host'> & {
    readonly when: string;
  })[];
  /** Explains why no script performs this section of the guide. Empty if a script does. */
  readonly because: readonly string[];
}

const disk = 'the recovery host is a new machine without old data';
const removal = 'no host is removed from the Control Plane';
const join = 'no server joins as a new host';
const client = 'no client joins as a new host';

/**
 * The sections of pgEdge's recovery guide, in order. Each has a number, a title and an explanation. The explanation is
 * shown only for a section that no script of the bundle performs.
 */
const sections: readonly (readonly [guide: string, title: string, because: string])[] = [
  ['1.1', 'Take a snapshot', ''],
  ['1.2', 'Verify the snapshot', ''],
  ['1.3', 'Stop all Control Plane services', ''],
  ['2.1', 'Select the recovery host', 'the inventory names it, or "plan choose" finds it'],
  ['2.2', 'Back up existing etcd data', disk],
  ['2.3', 'Restore the snapshot', ''],
  ['2.4', 'Fix ownership', disk],
  ['3.1', 'Kill any running etcd', 'the scripts hold the database lock, so none can run'],
  [
    '3.2',
    'Run etcd with --force-new-cluster',
    'the inventory skips it: the restore has one member',
  ],
  ['3.3', 'Fix ownership again', 'no other user has written to the restored data'],
  ['4.1', 'Start the Control Plane service', ''],
  ['4.2', 'Verify the API', ''],
  ['4.3', 'Verify etcd health', ''],
  ['4.4', 'Check the etcd members', ''],
  ['5.1', 'Calculate the quorum threshold', removal],
  ['5.2', 'Remove lost hosts one at a time', removal],
  ['6.1a', 'Stop the lost server host', join],
  ['6.1b', 'Clear its state', join],
  ['6.1c', 'Start it', join],
  ['6.1d', 'Get the join token', join],
  ['6.1e', 'Join it', join],
  ['6.1f', 'Verify the quorum', join],
  ['6.2', 'Rejoin the remaining server hosts', 'each has its own script, as in 6.1'],
  ['7.1a', 'Stop the lost client host', client],
  ['7.1b', 'Clear its credentials', client],
  ['7.1c', 'Start it', client],
  ['7.1d', 'Get the join token', client],
  ['7.1e', 'Join it', client],
  ['8.1', 'Restart all hosts', 'the inventory asks for no restart'],
  ['8.2', 'Verify all hosts', ''],
  ['8.3', 'Verify databases', ''],
  ['8.4', 'Verify the etcd cluster', ''],
];

/** Returns a row for each section of pgEdge's recovery guide, in the guide's order. */
export function buildGuideRows(plan: Plan, templates: Templates): readonly GuideRow[] {
  const view = { ...buildPlanView(plan), host: { id: 'HOST' } };
  const listSections = memoize(
    (role) => summarizeScript(render(templates.scripts[role as Role], view)).sections,
  );
  const inOrder = listCommands(plan);
  const others = plan.scripts
    .filter(({ role, host }) => host === null && !inOrder.some((command) => command.role === role))
    .map(({ role, path }) => {
      const isBackup = jobs[role].runsOn === 'server';
      return {
        role,
        path,
        options: [],
        when: isBackup ? 'before' : 'if-needed',
        host: `any ${jobs[role].runsOn}`,
      };
    });
  const summaries = [...inOrder, ...others].map(({ role, path, options, when, host }) => ({
    sections: listSections(role),
    script: { path, options, when, host },
  }));
  return sections.map(([guide, title, because]) => {
    const scripts = summaries.filter((summary) => summary.sections.includes(guide));
    return {
      guide,
      title,
      scripts: scripts.map(({ script }) => script),
      because: scripts.length === 0 ? [because] : [],
    };
  });
}
