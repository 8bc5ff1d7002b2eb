// Divides the code of a bundle into portions for an auditor to read. Each function appears in only one portion. Within
// a portion, the functions are grouped by module, which is their folder in templates/functions/.

import { compareFilesBashFirst, readFileHeading, readModuleHeading } from '../emit/headings.ts';
import { listExpectedConditions } from '../emit/usual-path.ts';
import { sha256 } from '../io/sha256.ts';
import { findUsualFunctions } from './paths.ts';
import type { ScriptKind } from './reading-list.ts';
import { getAuditPartOf, isUnlistedUsualScript, type ReviewPart } from './review-parts.ts';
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
  /** The code without a module heading: the shared runtime, and any function that is not from the library. */
  readonly unheaded: readonly Piece[];
  readonly modules: readonly ModuleCode[];
  readonly lines: number;
}

export interface CodeParts {
  readonly usual: CodePart;
  readonly other: CodePart;
}

/** The code that one section of the audit lists, such as the section on promotion or rollback. */
export interface PartCode {
  readonly part: ReviewPart;
  /**
   * The part of this section's code that a typical recovery runs. Taken over all sections, this is the same code that
   * splitUsualFromOtherCode returns as `usual`.
   */
  readonly usual: CodePart;
  readonly rest: CodePart;
  /**
   * The other sections of the audit that a reader of this section needs. This section's scripts call functions that
   * are listed there.
   */
  readonly borrowsFrom: readonly ReviewPart[];
}

interface LocatedScript {
  readonly kind: ScriptKind;
  readonly path: string;
  readonly sections: Sections;
  readonly isUsual: boolean;
}

/** Divides the code in two: what a typical recovery runs, and everything else. */
export function splitUsualFromOtherCode(
  kinds: readonly ScriptKind[],
  summary: ChangeSummary,
): CodeParts {
  const scripts = splitExampleScripts(kinds, summary);
  const take = createPortionBuilder(scripts);
  const usual = scripts.filter(({ isUsual }) => isUsual);
  const other = scripts.filter(({ isUsual }) => !isUsual);
  return {
    usual: take(usual, findUsualCode(usual, scripts)),
    other: take(other, collectFunctionTexts(scripts)),
  };
}

/**
 * Assigns each function to one section of the audit, such as promotion or rollback. A function goes to the first
 * section whose scripts call it in a typical recovery. If a typical recovery never calls the function, it goes to the
 * first section whose scripts contain it.
 */
export function assignCodeToAuditParts(
  kinds: readonly ScriptKind[],
  summary: ChangeSummary,
  parts: readonly ReviewPart[],
): readonly PartCode[] {
  const scripts = splitExampleScripts(kinds, summary);
  const take = createPortionBuilder(scripts);
  const listScripts = ({ name }: ReviewPart) =>
    scripts.filter(({ path }) => getAuditPartOf(path) === name);
  const divided = parts
    .map((part) => {
      const usual = listScripts(part).filter(({ isUsual }) => isUsual);
      return { part, usual: take(usual, findUsualCode(usual, scripts)) };
    })
    .map(({ part, usual }) => {
      const other = listScripts(part).filter(({ isUsual }) => !isUsual);
      return { part, usual, rest: take(other, collectFunctionTexts(listScripts(part))) };
    });
  return divided.map((own) => {
    const code = collectFunctionTexts(listScripts(own.part));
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

export function isUsualKind({ paths }: ScriptKind, summary: ChangeSummary): boolean {
  return paths.some(
    (path) => isUnlistedUsualScript(path) || summary.usual.some((script) => script.path === path),
  );
}

/** Splits one script of each kind into its own code and its functions, and notes whether a typical recovery runs it. */
function splitExampleScripts(
  kinds: readonly ScriptKind[],
  summary: ChangeSummary,
): LocatedScript[] {
  return kinds.map((kind) => {
    const [path = ''] = kind.paths;
    const sections = locateSections(kind.text);
    return { kind, path, sections, isUsual: isUsualKind(kind, summary) };
  });
}

function collectFunctionTexts(scripts: readonly LocatedScript[]): ReadonlySet<string> {
  return new Set(scripts.flatMap(({ sections }) => sections.functions.map(({ text }) => text)));
}

/**
 * Returns the code of the functions that `scripts` call in a typical recovery. A branch marked `# Rarely: CONDITION` is
 * normally skipped. It is followed if any script of a typical recovery has `# When: CONDITION`, because that condition
 * is then expected. One such condition is that a backup is restored.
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
 * Returns a function that builds the next portion of code for an auditor to read. Each portion has the given scripts'
 * own code and the given functions. A function is left out if an earlier portion already has it.
 */
function createPortionBuilder(all: readonly LocatedScript[]) {
  let remaining = mergeFunctionLists(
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
 * Merges the function lists of several scripts into one list without duplicates. A new function is inserted right after
 * the function that precedes it in its script, so that the reading order is kept.
 */
function mergeFunctionLists(lists: readonly (readonly Piece[])[]): readonly Piece[] {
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
        compareFilesBashFirst(readFileHeading(a.file), readFileHeading(b.file)),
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
