// Reduces a bundle to what a reviewer must read: one script of each kind, and each function once.

import { sha256 } from '../../io/sha256.ts';
import { readSubjectHeading } from '../headings.ts';
import { memoizeLast } from '../memoize.ts';
import { splitScript, stripValues, summarizeScript } from '../parts.ts';
import { countLines, locateSections, sumLines } from './sections.ts';

/** Scripts that differ only in values such as host ids, addresses and paths. */
export interface ScriptKind {
  readonly paths: string[];
  /** The title, full text and generated section of the first script. */
  readonly title: string;
  readonly text: string;
  readonly main: string;
}

/** A function or the runtime, with the scripts that contain it. */
export interface SharedCode {
  readonly name: string;
  readonly digest: string;
  readonly lines: number;
  readonly isRuntime: boolean;
  /**
   * The function's module, such as `promotion`. Empty for the runtime, and for a function that is not from the library.
   */
  readonly subject: string;
  readonly scripts: string[];
}

/** The name of the runtime in digest files and --json output, kept from earlier releases. */
export const runtimeName = 'frame';

/** Caches the last result, because a pre-incident bundle adds each script to two reading lists in a row. */
const classifyScript = memoizeLast((text) => {
  const parts = splitScript(text);
  return { ...parts, shape: stripValues(parts.main) };
});

/** Takes scripts one at a time, because a large bundle may not fit in memory. */
export function createReadingList() {
  const kinds = new Map<string, ScriptKind>();
  const shared = new Map<string, SharedCode>();
  return {
    kinds: () => [...kinds.values()],
    shared: () => [...shared.values()],
    /** Returns the script's generated section. */
    add(path: string, text: string): string {
      const { main, functions, runtime, shape } = classifyScript(text);
      const kind = kinds.get(shape) ?? {
        paths: [],
        title: summarizeScript(text).title,
        text,
        main,
      };
      kinds.set(shape, kind);
      kind.paths.push(path);
      for (const { name, text: code, subject } of [
        ...functions,
        { name: runtimeName, text: runtime, subject: '' },
      ]) {
        const known = shared.get(code);
        known?.scripts.push(path);
        if (known !== undefined || code === '') continue;
        shared.set(code, {
          name,
          digest: sha256(code),
          lines: countLines(code),
          isRuntime: code === runtime,
          subject: readSubjectHeading(subject).name,
          scripts: [path],
        });
      }
      return main;
    },
  };
}

/** The lines to read in each kind of script, counting a function where it first appears. */
export function planReading(kinds: readonly ScriptKind[]) {
  const read = new Set<string>();
  return kinds.map(({ paths, text }) => {
    const { main, functions: all } = locateSections(text);
    const functions = all.filter((section) => !read.has(section.text));
    for (const section of functions) read.add(section.text);
    return { paths, lines: sumLines([main, ...functions]) };
  });
}
