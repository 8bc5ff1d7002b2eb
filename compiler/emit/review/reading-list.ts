// Scripts -> what there is to read: one script of each kind, and each distinct function once.

import { memoize } from '../../util/memoize.ts';
import { sha256 } from '../../util/sha256.ts';
import { splitScript, stripValues, summarizeScript } from '../parts.ts';

/** Scripts that differ only in quoted values: in host ids, addresses, paths and the like. */
export interface ScriptKind {
  readonly paths: string[];
  /** The title and the page of the first. */
  readonly title: string;
  readonly page: string;
  /** How many functions no kind before it has, and their lines. */
  readonly fresh: { functions: number; lines: number };
}

/** A function, or the frame, that is read once for all scripts that have it. */
export interface ReadPiece {
  readonly name: string;
  readonly digest: string;
  readonly lines: number;
  readonly isFrame: boolean;
  readonly scripts: string[];
}

/** Takes scripts one at a time, because all of them together may not fit in memory. */
export function createReadingList() {
  const kinds = new Map<string, ScriptKind>();
  const pieces = new Map<string, ReadPiece>();
  return {
    kinds: () => [...kinds.values()],
    pieces: () => [...pieces.values()],
    /** Returns the page of the script. */
    add(path: string, text: string): string {
      const { page, functions, frame } = splitScript(text);
      const shape = stripValues(page);
      const known = kinds.get(shape);
      const fresh = { functions: 0, lines: 0 };
      if (known === undefined) {
        kinds.set(shape, { paths: [path], title: summarizeScript(text).title, page, fresh });
      } else known.paths.push(path);
      const all = [...functions, ...(frame === '' ? [] : [{ name: 'frame', text: frame }])];
      for (const each of all) {
        const piece = pieces.get(each.text);
        piece?.scripts.push(path);
        if (piece !== undefined) continue;
        const lines = countLines(each.text);
        const isFrame = each.text === frame;
        const digest = digestOf(each.text);
        pieces.set(each.text, { name: each.name, digest, lines, isFrame, scripts: [path] });
        fresh.functions += 1;
        fresh.lines += lines;
      }
      return page;
    },
  };
}

const digestOf = memoize(sha256);

/** How many lines a text has. */
export function countLines(text: string): number {
  return text.replace(/\n$/u, '').split('\n').length;
}
