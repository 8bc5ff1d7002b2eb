// Reduces a bundle to what a reviewer must read: one script of each kind, and each function once.

import { sha256 } from '../../io/sha256.ts';
import { memoizeLast } from '../memoize.ts';
import { splitScript, stripValues, summarizeScript } from '../parts.ts';
import { countLines, locateSections, type Section } from './sections.ts';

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
  readonly scripts: string[];
}

/** The name of the runtime in digest files and --json output, kept from earlier releases. */
export const runtimeName = 'frame';

/** A pre-incident bundle adds each script to two lists. */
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
      for (const { name, text: code } of [...functions, { name: runtimeName, text: runtime }]) {
        const known = shared.get(code);
        known?.scripts.push(path);
        if (known !== undefined || code === '') continue;
        shared.set(code, {
          name,
          digest: sha256(code),
          lines: countLines(code),
          isRuntime: code === runtime,
          scripts: [path],
        });
      }
      return main;
    },
  };
}

/** What to read in one kind of script. */
export interface Reading extends Pick<ScriptKind, 'paths' | 'title'> {
  readonly main: Section;
  /** The functions that no earlier kind contains. */
  readonly functions: readonly Section[];
  readonly lines: number;
}

export function planReading(kinds: readonly ScriptKind[]): readonly Reading[] {
  const read = new Set<string>();
  return kinds.map(({ paths, title, text }) => {
    const { main, functions: all } = locateSections(text);
    const functions = all.filter((section) => !read.has(section.text));
    for (const section of functions) read.add(section.text);
    const lines = [main, ...functions].reduce((sum, section) => sum + countLines(section.text), 0);
    return { paths, title, main, functions, lines };
  });
}
