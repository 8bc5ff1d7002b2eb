// Arranges the code of a bundle by subject, in two parts: what the usual recovery reaches, and the rest.

import { sha256 } from '../../io/sha256.ts';
import { compareFiles, readFileHeading, readSubjectHeading } from '../headings.ts';
import { findUsualFunctions, listExpectedConditions } from './paths.ts';
import type { ScriptKind } from './reading-list.ts';
import { locateSections, type Section, sumLines } from './sections.ts';
import type { ChangeSummary } from './summary.ts';

/** A section, and the first script that has it. */
export interface Piece extends Section {
  readonly path: string;
}

interface SubjectCode extends ReturnType<typeof readSubjectHeading> {
  readonly functions: readonly Piece[];
  readonly lines: number;
  /** It changes with any of the functions, but not with their order. */
  readonly fingerprint: string;
}

export interface CodePart {
  readonly kinds: readonly (ScriptKind & { readonly own: Piece })[];
  /** The runtime, and any other function that is under no heading. */
  readonly unheaded: readonly Piece[];
  readonly subjects: readonly SubjectCode[];
  readonly lines: number;
}

export interface CodeParts {
  readonly usual: CodePart;
  readonly other: CodePart;
}

/** Every function is in exactly one part. */
export function arrangeBySubject(kinds: readonly ScriptKind[], summary: ChangeSummary): CodeParts {
  const isUsualPath = (path: string) =>
    /(?:^|\/)recover\.sh$/u.test(path) || summary.usual.some((script) => script.path === path);
  const scripts = kinds.map((kind) => {
    const [path = ''] = kind.paths;
    const sections = locateSections(kind.text);
    return { kind, path, sections, isUsual: kind.paths.some(isUsualPath) };
  });
  const usual = scripts.flatMap(({ isUsual, sections }) => (isUsual ? sections : []));
  const expected = usual.flatMap(listExpectedConditions);
  const usualCode = new Set(usual.flatMap((sections) => findUsualFunctions(sections, expected)));
  const functions = mergeInOrder(
    scripts.map(({ path, sections }) => sections.functions.map((each) => ({ ...each, path }))),
  );
  const buildPart = (isUsual: boolean): CodePart => {
    const kindsHere = scripts
      .filter((script) => script.isUsual === isUsual)
      .map(({ kind, path, sections }) => ({ ...kind, own: { ...sections.main, path } }));
    const functionsHere = functions.filter(({ text }) => usualCode.has(text) === isUsual);
    return {
      kinds: kindsHere,
      unheaded: functionsHere.filter(({ subject }) => subject === ''),
      subjects: groupBySubject(functionsHere.filter(({ subject }) => subject !== '')),
      lines: sumLines([...kindsHere.map(({ own }) => own), ...functionsHere]),
    };
  };
  return { usual: buildPart(true), other: buildPart(false) };
}

/** Lists each function once, after the one that precedes it in its first script. */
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

function groupBySubject(functions: readonly Piece[]): readonly SubjectCode[] {
  const subjects = new Map<number, Piece[]>();
  for (const piece of functions) {
    const { number } = readSubjectHeading(piece.subject);
    subjects.set(number, [...(subjects.get(number) ?? []), piece]);
  }
  return [...subjects.values()]
    .map((pieces) => ({
      ...readSubjectHeading(pieces[0]?.subject ?? ''),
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
