// The values that review.md.hbs reads.

import type { Plan } from '../../plan/ir.ts';
import { pluralize } from '../../text/pluralize.ts';
import { toolPath } from '../../tools/tool.ts';
import { readFileHeading } from '../headings.ts';
import { summarizeScript } from '../parts.ts';
import { code, type Inline, joinSpans } from '../runbook/inline.ts';
import { getPlanConstants, getScriptConstants } from '../scripts/constants.ts';
import { createViewBuilder } from '../scripts/view.ts';
import { sumLines } from './sections.ts';
import type { CodePart, CodeParts, Piece } from './subjects.ts';
import {
  abbreviateList,
  type ChangeSummary,
  type Example,
  groupByCondition,
  type ScriptChanges,
} from './summary.ts';
import { describeUndo, walkThrough } from './walkthrough.ts';

interface Review {
  readonly plan: Plan;
  /** Where the plan is in the bundle: a pre-incident bundle shows its first plan. */
  readonly folder: string;
  readonly summary: ChangeSummary;
  readonly examples: readonly Example[];
  /** The text of each example, by path. */
  readonly scripts: ReadonlyMap<string, string>;
  readonly parts: CodeParts;
}

export function buildReviewView(review: Review) {
  const { plan, folder, summary, parts } = review;
  const { recovery, tools = [] } = plan;
  const { planView } = createViewBuilder(plan);
  const codes = (texts: readonly string[]) => joinSpans([...new Set(texts)].map(code), ', ');
  const findChanges = (pattern: RegExp) => listMatchingChanges(summary, pattern);
  const describeWalkthroughs = createWalkthroughDescriber(review);
  return {
    ...planView,
    hasSeveralPlans: folder !== '' && recovery.chosen === 'each',
    parts: [
      {
        isUsual: true,
        lists: [{ title: 'The usual recovery', scripts: describeScripts(summary.usual) }],
        walkthroughs: describeWalkthroughs(summary.usual),
        code: describeCode(parts.usual),
      },
      {
        isUsual: false,
        lists: [
          { title: 'Rarer paths of the same scripts', scripts: describeScripts(summary.rare) },
          { title: 'Scripts that run only on request', scripts: describeScripts(summary.other) },
        ],
        walkthroughs: describeWalkthroughs(summary.other),
        code: describeCode(parts.other),
      },
    ],
    serverList: codes(planView.servers.map(({ id, address }) => `${id} ${address}`)),
    dataDirectories: codes(planView.servers.map(({ data }) => data)),
    etcdWrites: findChanges(/^etcdctl (?:(?:put|del) (?!plan-recovery)|user )/u),
    swarmLeaves: findChanges(/^docker swarm leave /u),
    kills: findChanges(/^(?:docker|systemctl) kill /u),
    tools: tools.map((tool) => ({ ...tool, path: toolPath(tool) })),
  };
}

function describeScripts(scripts: readonly ScriptChanges[]) {
  const findEarlierScript = createRepetitionFinder();
  return scripts.map(({ path, title, similar, changes }) => {
    const repeated: string[] = [];
    const groups = groupByCondition(changes).flatMap(({ condition, changes: group }) => {
      if (repeated.some((outer) => condition.startsWith(outer))) return [];
      const all =
        condition === '' ? [] : changes.filter((each) => each.condition.startsWith(condition));
      const sameAs = findEarlierScript(path, all);
      if (sameAs !== '') repeated.push(condition);
      return {
        condition: condition === '' ? null : [condition],
        sameAs,
        isIrreversible: all.some(({ isIrreversible }) => isIrreversible),
        changes: (sameAs === '' ? group : []).map(({ command, note, place, isIrreversible }) => ({
          command: [code(command)] satisfies Inline,
          note: note === '' ? null : [note],
          isIrreversible,
          link: linkToPlace(path, place),
        })),
      };
    });
    return { path, title: [title], similar: abbreviateList(similar), groups };
  });
}

/** Several scripts make the same long series of changes, such as a promotion. It is listed only for the first. */
function createRepetitionFinder() {
  const firstPaths = new Map<string, string>();
  return (path: string, changes: ScriptChanges['changes']): string => {
    const key = JSON.stringify(
      changes.map(({ command, note, condition }) => [command, note, condition]),
    );
    const first = firstPaths.get(key) ?? path;
    firstPaths.set(key, first);
    return first === path || changes.length < 4 ? '' : first;
  };
}

/** The first change of each kind that matches, wherever it is listed. */
function listMatchingChanges({ usual, rare, other }: ChangeSummary, pattern: RegExp) {
  const links = new Map<string, string>();
  for (const { path, changes } of [...usual, ...rare, ...other]) {
    for (const { command, place } of changes) {
      if (pattern.test(command) && !links.has(command))
        links.set(command, linkToPlace(path, place));
    }
  }
  return [...links].map(([command, link]) => ({ command: [code(command)], link }));
}

function linkToPlace(path: string, place: string): string {
  return `${path}#${place.replace(':', '-')}`;
}

/** A check's errors are listed only at the first script that has it. */
function createWalkthroughDescriber({ plan, examples, scripts }: Review) {
  const { viewOf } = createViewBuilder(plan);
  const planConstants = getPlanConstants(plan);
  const explained = new Set<string>();
  const describe = ({ path, script }: Example) => {
    const text = scripts.get(path) ?? '';
    const { title, lasting } = summarizeScript(text);
    const { checks, steps } = walkThrough(text, {
      ...getScriptConstants(script, viewOf(script)),
      ...planConstants,
    });
    return {
      path,
      title: [title],
      lasting: lasting === '' ? null : [lasting],
      checks: checks.map(({ name, errors }) => {
        const key = [name, ...errors].join();
        const isNew = !explained.has(key);
        explained.add(key);
        return {
          title: name.replaceAll('_', ' ').replace(/^./u, (letter) => letter.toUpperCase()),
          link: `${path}#${name}`,
          errors: isNew ? errors.map((error) => [error]) : [],
        };
      }),
      steps: steps.map(({ title, condition, changes }) => ({
        title: [condition === '' ? title : `If ${condition}: ${title}`],
        undo: [describeUndo(changes)],
        isIrreversible: changes.some(({ isIrreversible }) => isIrreversible),
      })),
    };
  };
  return (listed: readonly ScriptChanges[]) =>
    examples.filter(({ path }) => listed.some((each) => each.path === path)).map(describe);
}

function describeCode({ kinds, unheaded, subjects, lines }: CodePart) {
  const describePiece = ({ path, name }: Piece) => ({ name, link: `${path}#${name}` });
  return {
    lines,
    kinds: kinds.map(({ paths: [path = '', ...others], own }) => ({
      path,
      others: others.length === 0 ? '' : pluralize(others.length, 'similar script'),
      lines: sumLines([own]),
    })),
    unheaded: unheaded.map((piece) => ({ ...describePiece(piece), lines: sumLines([piece]) })),
    subjects: subjects.map(({ functions, introduction, ...subject }) => ({
      ...subject,
      introduction: [introduction],
      link: functions.map(describePiece)[0]?.link,
      files: [...new Set(functions.map(({ file }) => file))].map((file) => ({
        path: readFileHeading(file),
        functions: functions.filter((piece) => piece.file === file).map(describePiece),
      })),
    })),
  };
}
