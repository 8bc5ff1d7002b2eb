// The values that review.md.hbs reads.

import type { Plan } from '../../plan/ir.ts';
import { pluralize } from '../../text/pluralize.ts';
import { toolPath } from '../../tools/tool.ts';
import { code, type Inline, joinSpans } from '../runbook/inline.ts';
import { createViewBuilder } from '../scripts/view.ts';
import type { Reading } from './reading-list.ts';
import type { Section } from './sections.ts';
import {
  abbreviateList,
  type ChangeSummary,
  groupByCondition,
  type ScriptChanges,
} from './summary.ts';

/** `folder` is where the plan is in the bundle: a pre-incident bundle shows its first plan. */
export function buildReviewView(
  plan: Plan,
  folder: string,
  summary: ChangeSummary,
  readings: readonly Reading[],
) {
  const { recovery, tools = [] } = plan;
  const { planView } = createViewBuilder(plan);
  const codes = (texts: readonly string[]) => joinSpans([...new Set(texts)].map(code), ', ');
  const findChanges = (pattern: RegExp) => listMatchingChanges(summary, pattern);
  return {
    ...planView,
    hasSeveralPlans: folder !== '' && recovery.chosen === 'each',
    sections: [
      { isUsual: true, isRare: false, scripts: summary.usual.map(describeScript) },
      { isUsual: false, isRare: true, scripts: summary.rare.map(describeScript) },
      { isUsual: false, isRare: false, scripts: summary.other.map(describeScript) },
    ],
    serverList: codes(planView.servers.map(({ id, address }) => `${id} ${address}`)),
    dataDirectories: codes(planView.servers.map(({ data }) => data)),
    etcdWrites: findChanges(/^etcdctl (?:(?:put|del) (?!plan-recovery)|user )/u),
    swarmLeaves: findChanges(/^docker swarm leave /u),
    kills: findChanges(/^(?:docker|systemctl) kill /u),
    totalLines: readings.reduce((sum, { lines }) => sum + lines, 0),
    readings: readings.map(describeReading),
    tools: tools.map((tool) => ({ ...tool, path: toolPath(tool) })),
  };
}

function describeScript({ path, title, similar, changes }: ScriptChanges) {
  const described = changes.map(({ command, note, line, ...change }) => ({
    ...change,
    command: [code(command)] satisfies Inline,
    note: note === '' ? null : [note],
    line,
    link: `${path}#L${line}`,
  }));
  return {
    path,
    title: [title],
    similar: abbreviateList(similar),
    groups: groupByCondition(described).map((group) => ({
      condition: group.condition === '' ? null : [group.condition],
      changes: group.changes,
    })),
  };
}

/** The first change of each kind that matches, wherever it is listed. */
function listMatchingChanges({ usual, rare, other }: ChangeSummary, pattern: RegExp) {
  const links = new Map<string, string>();
  for (const { path, changes } of [...usual, ...rare, ...other]) {
    for (const { command, line } of changes) {
      if (pattern.test(command) && !links.has(command)) links.set(command, `${path}#L${line}`);
    }
  }
  return [...links].map(([command, link]) => ({ command: [code(command)], link }));
}

function describeReading({
  paths: [path = '', ...others],
  title,
  main,
  functions,
  lines,
}: Reading) {
  const getLink = ({ firstLine, lastLine }: Section) => `${path}#L${firstLine}-L${lastLine}`;
  return {
    path,
    link: getLink(main),
    title: [title],
    others: others.length === 0 ? '' : pluralize(others.length, 'similar script'),
    lines,
    functions: functions.map((section) => ({ name: section.name, link: getLink(section) })),
  };
}
