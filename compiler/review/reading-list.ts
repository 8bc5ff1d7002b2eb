// Reduces a bundle to what a reviewer must read: one script of each kind, and each function once.

import { readModuleHeading } from '../emit/headings.ts';
import { runtimeName, splitScript, stripValues, summarizeScript } from '../emit/parts.ts';
import { sha256 } from '../io/sha256.ts';
import { countLines, locateSections, sumLines } from './sections.ts';

/** Scripts that differ only in values such as host ids, addresses and paths. */
export interface ScriptKind {
  readonly paths: string[];
  /** The title and the text of the first script. */
  readonly title: string;
  readonly text: string;
}

/** A function or the shared runtime, with the scripts that contain it. */
export interface SharedCode {
  readonly name: string;
  readonly digest: string;
  readonly lines: number;
  /**
   * The function's library folder, such as `promotion`. Empty for the shared runtime, and for a function that is not
   * from the library.
   */
  readonly subject: string;
  readonly scripts: string[];
}

export type ReadingList = ReturnType<typeof createReadingList>;

/**
 * Creates a collector that keeps one script of each kind and one copy of each function. Scripts are added one at a
 * time, because a large bundle may not fit in memory.
 */
export function createReadingList() {
  const kinds = new Map<string, ScriptKind>();
  const shared = new Map<string, SharedCode>();
  return {
    kinds: () => [...kinds.values()],
    shared: () => [...shared.values()],
    add(path: string, text: string): void {
      const { main, functions, runtime } = splitScript(text);
      const shape = stripValues(main);
      const kind = kinds.get(shape) ?? {
        paths: [],
        title: summarizeScript(text).title,
        text,
      };
      kinds.set(shape, kind);
      kind.paths.push(path);
      for (const { name, text: code, module } of [
        ...functions,
        { name: runtimeName, text: runtime, module: '' },
      ]) {
        const known = shared.get(code);
        known?.scripts.push(path);
        if (known !== undefined || code === '') continue;
        shared.set(code, {
          name,
          digest: sha256(code),
          lines: countLines(code),
          subject: readModuleHeading(module).name,
          scripts: [path],
        });
      }
    },
  };
}

/**
 * Counts the lines that a reviewer has to read in each kind of script. A shared function counts only in the first
 * script that has it.
 */
export function countLinesToRead(kinds: readonly ScriptKind[]) {
  const read = new Set<string>();
  return kinds.map(({ paths, text }) => {
    const { main, functions: all } = locateSections(text);
    const functions = all.filter((section) => !read.has(section.text));
    for (const section of functions) read.add(section.text);
    return { paths, lines: sumLines([main, ...functions]) };
  });
}
