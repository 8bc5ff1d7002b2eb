// The values that audit.md.hbs reads.

import { readChangeList } from '../emit/changes/list.ts';
import { code } from '../emit/runbook/inline.ts';
import { toAnchor } from '../emit/runbook/markdown.ts';
import type { ScriptEmitter } from '../emit/scripts/script.ts';
import { buildPlanView } from '../emit/scripts/view.ts';
import type { Plan, Role, Script } from '../plan/ir.ts';
import { getJobName } from '../plan/jobs.ts';
import { pluralize } from '../text/pluralize.ts';
import { listPreflightChecks } from './checks.ts';
import { type CorePart, getCoreAnchor } from './core-parts.ts';
import { getChangeKey, mergeChanges } from './part-changes.ts';
import { indexFunctions } from './paths.ts';
import type { CodePart, PartCode, Piece } from './portions.ts';
import { getAuditPartOf, type ReviewPart } from './review-parts.ts';
import { locateSections, sumLines } from './sections.ts';
import { describeStep, listSteps } from './steps.ts';
import {
  abbreviateList,
  type ChangeSummary,
  type Example,
  groupByCondition,
  type SummaryChange,
} from './summary.ts';

type PlanExample = Example & Script;

interface Review {
  readonly plan: Plan;
  readonly emitter: ScriptEmitter;
  readonly summary: ChangeSummary;
  readonly examples: readonly PlanExample[];
  /** The text of each script that the audit shows as an example of its kind, by path. */
  readonly scripts: ReadonlyMap<string, string>;
  readonly parts: readonly PartCode[];
  readonly core: readonly CorePart[];
}

type ListedChange = SummaryChange & { readonly path: string };

/** Returns the values that the template of AUDIT.md reads. */
export function buildAuditView(review: Review) {
  const total = (share: 'usual' | 'rest') =>
    formatWithCommas(review.parts.reduce((sum, part) => sum + part[share].lines, 0));
  const findPath = (role: Role) =>
    review.examples.find((example) => example.role === role)?.path ?? '';
  const paths = {
    check: findPath('check'),
    prepare: findPath('prepare'),
    restore: findPath('restore'),
    rewrite: findPath('rewrite'),
    start: findPath('start'),
    reattach: findPath('reattach'),
    promote: findPath('promote'),
  };
  return {
    ...buildPlanView(review.plan),
    paths,
    core: review.core.map(describeCorePart),
    usualTotal: total('usual'),
    otherTotal: total('rest'),
    parts: listNonEmptyAuditParts(review).map((part) => ({
      ...describeAuditPart(part.part, review),
      ...describeCodeToRead(part),
    })),
  };
}

/** Returns one part of the core, with its functions grouped by the script that first calls them. */
function describeCorePart(
  { title, functions, lines }: CorePart,
  index: number,
  all: readonly CorePart[],
) {
  return {
    title,
    anchor: toAnchor(`Core: ${title}`),
    lines: formatWithCommas(lines),
    total: formatWithCommas(all.slice(0, index + 1).reduce((sum, part) => sum + part.lines, 0)),
    scripts: [...Map.groupBy(functions, ({ path }) => path)].map(([path, listed]) => ({
      path,
      pane: listed[0] && getCoreAnchor(listed[0]),
      code: listed.map(({ text }) => text).join('\n\n'),
    })),
  };
}

/** Returns the audit's groups of scripts that have any code for a reviewer to read. */
function listNonEmptyAuditParts({ parts }: Review): readonly PartCode[] {
  return parts.filter(({ rest, usual }) => rest.lines + usual.lines > 0);
}

/**
 * Returns what the audit shows for one group of scripts, such as promotion: its changes, preflight checks and steps.
 */
function describeAuditPart(part: ReviewPart, review: Review) {
  const isHere = ({ path }: { readonly path: string }) => getAuditPartOf(path) === part.name;
  const examples = review.examples.filter(isHere);
  const usualScripts = review.summary.usual.filter(isHere);
  const usual = usualScripts.flatMap(({ path, changes }) =>
    changes.map((change) => ({ ...change, path })),
  );
  const listed = new Set(usual.map(getChangeKey));
  const other = mergeChanges(
    examples
      .flatMap(({ path }) =>
        (readChangeList(review.scripts.get(path) ?? '') ?? []).map((each) => ({ ...each, path })),
      )
      .filter((change) => !listed.has(getChangeKey(change))),
  );
  return {
    ...part,
    anchor: toAnchor(part.title),
    isQuorum: part.name === 'quorum',
    isVerification: part.name === 'verification',
    isPromotion: part.name === 'promotion',
    isRepair: part.name === 'repair',
    isHosts: part.name === 'hosts',
    isNodes: part.name === 'nodes',
    isRollback: part.name === 'rollback',
    isBackups: part.name === 'backups',
    lists: [
      ...usualScripts.map(({ path, similar }) => ({
        path,
        similar: abbreviateList(similar),
        groups: groupChangesForAudit(usual.filter((change) => change.path === path)),
      })),
      ...(other.length === 0
        ? []
        : [{ path: '', similar: '', groups: groupChangesForAudit(other) }]),
    ],
    hasUsualScripts: usualScripts.length > 0,
    checks: listPreflightChecksForAudit(examples, review),
    walkthroughs: listStepsForAudit(
      examples.filter(({ isUsual }) => isUsual),
      review,
    ),
  };
}

function groupChangesForAudit(changes: readonly ListedChange[]) {
  return groupByCondition(changes).map(({ condition, changes: group }) => ({
    condition: condition === '' ? null : [condition],
    changes: group.map((change) => ({
      ...linkToChange(change),
      note: change.note === '' ? null : [change.note],
      isIrreversible: change.isIrreversible,
    })),
  }));
}

function linkToChange({ path, place, command }: Pick<ListedChange, 'path' | 'place' | 'command'>) {
  return { command: [code(command)], link: `${path}#${place.replace(':', '-')}` };
}

/**
 * Lists each preflight check once, with the scripts that run it. If every script runs a check, no scripts are named.
 */
function listPreflightChecksForAudit(examples: readonly PlanExample[], { scripts }: Review) {
  const checks = new Map<string, { readonly link: string; readonly users: Set<string> }>();
  for (const { path, role } of examples) {
    const functions = indexFunctions(locateSections(scripts.get(path) ?? ''));
    for (const { name, summary } of listPreflightChecks(functions)) {
      const check = checks.get(summary || name) ?? {
        link: `${path}#${name}`,
        users: new Set(),
      };
      check.users.add(getJobName(role));
      checks.set(summary || name, check);
    }
  }
  return [...checks].map(([summary, { link, users }]) => ({
    summary: [summary],
    link,
    users: users.size === examples.length ? '' : [...users].join(', '),
  }));
}

/** Returns the path and the steps of each script that the audit shows as an example. */
function listStepsForAudit(examples: readonly PlanExample[], { emitter, scripts }: Review) {
  return examples.map((example) => ({
    path: example.path,
    steps: listSteps(scripts.get(example.path) ?? '', emitter.getConstants(example)).map(
      describeStep,
    ),
  }));
}

function formatWithCommas(lines: number): string {
  return String(lines).replace(/\B(?=(?:\d{3})+$)/gu, ',');
}

/** Returns the audit's list of the code to read for one group of scripts, with line counts. */
function describeCodeToRead({ usual, rest, borrowsFrom }: PartCode) {
  const describePortion = (code: CodePart, caption: string) =>
    code.lines === 0
      ? []
      : { caption, kinds: describeScriptKinds(code), items: listSharedCodeForAudit(code) };
  return {
    usualLines: formatWithCommas(usual.lines),
    otherLines: formatWithCommas(rest.lines),
    borrowsFrom: borrowsFrom.map(({ title }) => ({ title, anchor: toAnchor(title) })),
    portions: [
      describePortion(usual, 'In the usual recovery:'),
      describePortion(rest, usual.lines > 0 ? 'Outside the usual recovery:' : ''),
    ].flat(),
  };
}

/** Returns one entry for each kind of script, with the path of an example and the length of its own code. */
function describeScriptKinds({ kinds }: CodePart) {
  return kinds.map(({ paths: [path = '', ...others], title, own }) => ({
    path,
    title: [title],
    others: others.length === 0 ? '' : pluralize(others.length, 'similar script'),
    lines: sumLines([own]),
  }));
}

/** Lists the shared code for the audit: the runtime, and each folder of functions. Each has a link and a line count. */
function listSharedCodeForAudit({ unheaded, modules }: CodePart) {
  const linkTo = (piece: Piece) => `${piece.path}#${piece.name}`;
  // Only functions have anchors. A variable, such as an SQL statement, has a name in upper case.
  const linkToFirst = (pieces: readonly Piece[]) => {
    const first = pieces.find(({ name }) => name === name.toLowerCase());
    return first === undefined ? `${pieces[0]?.path}` : linkTo(first);
  };
  return [
    ...unheaded.map((piece) => ({
      title: `The ${piece.name}`,
      link: linkTo(piece),
      lines: sumLines([piece]),
      fingerprint: '',
    })),
    ...modules.map(({ number, title, functions, lines, fingerprint }) => ({
      title: `${number}. ${title}`,
      link: linkToFirst(functions),
      lines,
      fingerprint,
    })),
  ];
}
