// Divides the code of a bundle into portions for an auditor to read, so that each function appears in only one portion.
// Within a portion, the functions are grouped by module, which is their folder in templates/functions/.

import { compareFiles, readFileHeading, readModuleHeading } from '../emit/headings.ts';
import { listExpectedConditions } from '../emit/usual-path.ts';
import { sha256 } from '../io/sha256.ts';
import { findUsualFunctions } from './paths.ts';
import type { ScriptKind } from './reading-list.ts';
import { getPartOf, isUsualExtra, type ReviewPart } from './review-parts.ts';
import { locateSections, type Section, type Sections, sumLines } from './sections.ts';
import type { ChangeSummary } from './summary.ts';

/** A function or a script's own code, with the path of the first script that contains it. */
export interface Piece extends Section {
  readonly path: string;
}

interface ModuleCode extends ReturnType<typeof readModuleHeading> {
  readonly functions: readonly Piece[];
  readonly lines: number;
  /** A hash of the functions. It changes if any of them is edited, but not if they are reordered. */
  readonly fingerprint: string;
}

export interface CodePart {
  readonly kinds: readonly (ScriptKind & { readonly own: Piece })[];
  /** The shared runtime, and any function that belongs to no module. */
  readonly unheaded: readonly Piece[];
  readonly modules: readonly ModuleCode[];
  readonly lines: number;
}

export interface CodeParts {
  readonly usual: CodePart;
  readonly other: CodePart;
}

/** The code that is listed under one part of the audit, such as promotion or rollback. */
export interface PartCode {
  readonly part: ReviewPart;
  /** The part's code that a typical recovery runs. Over all parts, it adds up to the `usual` of `arrangeByModule`. */
  readonly usual: CodePart;
  readonly rest: CodePart;
  /** The other parts of the audit under which some functions that this part's scripts call are listed. */
  readonly borrowsFrom: readonly ReviewPart[];
}

interface LocatedScript {
  readonly kind: ScriptKind;
  readonly path: string;
  readonly sections: Sections;
  readonly isUsual: boolean;
}

/** Divides the code in two: what a typical recovery runs, and everything else. */
export function arrangeByModule(kinds: readonly ScriptKind[], summary: ChangeSummary): CodeParts {
  const scripts = locateScripts(kinds, summary);
  const take = createDivider(scripts);
  const usual = scripts.filter(({ isUsual }) => isUsual);
  const other = scripts.filter(({ isUsual }) => !isUsual);
  return {
    usual: take(usual, findUsualCode(usual, scripts)),
    other: take(other, listCode(scripts)),
  };
}

/**
 * Assigns each function to one part of the audit: the first part that calls it in a typical recovery or, if no part
 * does, the first part whose scripts contain it.
 */
export function arrangeByPart(
  kinds: readonly ScriptKind[],
  summary: ChangeSummary,
  parts: readonly ReviewPart[],
): readonly PartCode[] {
  const scripts = locateScripts(kinds, summary);
  const take = createDivider(scripts);
  const listScripts = ({ name }: ReviewPart) =>
    scripts.filter(({ path }) => getPartOf(path) === name);
  const divided = parts
    .map((part) => {
      const usual = listScripts(part).filter(({ isUsual }) => isUsual);
      return { part, usual: take(usual, findUsualCode(usual, scripts)) };
    })
    .map(({ part, usual }) => {
      const other = listScripts(part).filter(({ isUsual }) => !isUsual);
      return { part, usual, rest: take(other, listCode(listScripts(part))) };
    });
  return divided.map((own) => {
    const code = listCode(listScripts(own.part));
    const lenders = divided.filter(
      (other) =>
        other !== own &&
        [other.usual, other.rest].flatMap(listFunctions).some(({ text }) => code.has(text)),
    );
    return { ...own, borrowsFrom: lenders.map(({ part }) => part) };
  });
}

export function listFunctions({ unheaded, modules }: CodePart): readonly Piece[] {
  return [...unheaded, ...modules.flatMap(({ functions }) => functions)];
}

function locateScripts(kinds: readonly ScriptKind[], summary: ChangeSummary): LocatedScript[] {
  const isUsualPath = (path: string) =>
    isUsualExtra(path) || summary.usual.some((script) => script.path === path);
  return kinds.map((kind) => {
    const [path = ''] = kind.paths;
    const sections = locateSections(kind.text);
    return { kind, path, sections, isUsual: kind.paths.some(isUsualPath) };
  });
}

function listCode(scripts: readonly LocatedScript[]): ReadonlySet<string> {
  return new Set(scripts.flatMap(({ sections }) => sections.functions.map(({ text }) => text)));
}

/**
 * Returns the functions that `scripts` call outside their `# Rarely:` branches. If a script of the typical recovery
 * expects a condition, such as the restore of a backup, that condition is not treated as rare in any script.
 */
function findUsualCode(
  scripts: readonly LocatedScript[],
  all: readonly LocatedScript[],
): ReadonlySet<string> {
  const expected = all
    .filter(({ isUsual }) => isUsual)
    .flatMap(({ sections }) => listExpectedConditions(sections.main.text));
  return new Set(scripts.flatMap(({ sections }) => findUsualFunctions(sections, expected)));
}

/**
 * Returns a function that builds one portion to read from the own code of some scripts and a set of functions. It skips
 * the functions that an earlier portion has taken.
 */
function createDivider(all: readonly LocatedScript[]) {
  let remaining = mergeInOrder(
    all.map(({ path, sections }) => sections.functions.map((each) => ({ ...each, path }))),
  );
  return (scripts: readonly LocatedScript[], code: ReadonlySet<string>): CodePart => {
    const kinds = scripts.map(({ kind, path, sections }) => ({
      ...kind,
      own: { ...sections.main, path },
    }));
    const functions = remaining.filter(({ text }) => code.has(text));
    remaining = remaining.filter(({ text }) => !code.has(text));
    return {
      kinds,
      unheaded: functions.filter(({ module }) => module === ''),
      modules: groupByModule(functions.filter(({ module }) => module !== '')),
      lines: sumLines([...kinds.map(({ own }) => own), ...functions]),
    };
  };
}

/**
 * Merges the functions of several scripts without duplicates. A new function is inserted after the function that
 * precedes it in its own script.
 */
function mergeInOrder(lists: readonly (readonly Piece[])[]): readonly Piece[] {
  const merged: Piece[] = [];
  const known = new Map<string, Piece>();
  for (const list of lists) {
    let previous: Piece | undefined;
    for (const piece of list) {
      if (!known.has(piece.text)) {
        merged.splice(previous === undefined ? 0 : merged.indexOf(previous) + 1, 0, piece);
        known.set(piece.text, piece);
      }
      previous = known.get(piece.text);
    }
  }
  return merged;
}

function groupByModule(functions: readonly Piece[]): readonly ModuleCode[] {
  const modules = new Map<number, Piece[]>();
  for (const piece of functions) {
    const { number } = readModuleHeading(piece.module);
    modules.set(number, [...(modules.get(number) ?? []), piece]);
  }
  return [...modules.values()]
    .map((pieces) => ({
      ...readModuleHeading(pieces[0]?.module ?? ''),
      functions: pieces.sort((a, b) =>
        compareFiles(readFileHeading(a.file), readFileHeading(b.file)),
      ),
      lines: sumLines(pieces),
      fingerprint: sha256(
        pieces
          .map(({ text }) => text)
          .sort()
          .join('\0'),
      ).slice(0, 16),
    }))
    .sort((a, b) => a.number - b.number);
}
