// Finds the line numbers of a script's own code, and of each library function in it.

import { getTextBeforeSharedFunctions, type ScriptFunction, splitScript } from '../emit/parts.ts';

export interface Section extends ScriptFunction {
  readonly firstLine: number;
  readonly lastLine: number;
}

export interface Sections {
  readonly main: Section;
  /** The library functions, followed by the shared runtime if the script has one. */
  readonly functions: readonly Section[];
}

/** Splits a script into its own code, its library functions and the shared runtime, each with its line numbers. */
export function locateSections(script: string): Sections {
  let [offset, line] = [0, 1];
  /**
   * Finds the line numbers of a section. Each search continues where the previous one ended, so sections must be passed
   * in the order in which they appear in the script.
   */
  const locate = ({
    name,
    text,
    module = '',
    file = '',
  }: Pick<Section, 'name' | 'text'> & Partial<Section>): Section => {
    const start = script.indexOf(text, offset);
    line += countLines(`${script.slice(offset, start)}.`) - 1;
    offset = start;
    return { name, text, module, file, firstLine: line, lastLine: line + countLines(text) - 1 };
  };
  const generated = getTextBeforeSharedFunctions(script);
  const { functions, runtime } = splitScript(script);
  return {
    main: locate({ name: 'main section', text: getMainCode(script) }),
    functions: [
      ...functions.filter(({ text }) => !generated.includes(text)),
      ...(runtime === '' ? [] : [{ name: 'runtime', text: runtime }]),
    ].map(locate),
  };
}

/** Returns a script's own code. The header and the constants are left out, because they only repeat the inventory. */
function getMainCode(script: string): string {
  const generated = getTextBeforeSharedFunctions(script);
  const start = generated.search(/^# ---- main|(?<=\n\n)(?:#.*\n)*\w+\(\) /mu);
  return generated.slice(Math.max(0, start)).trimEnd();
}

export function countLines(text: string): number {
  let count = text.endsWith('\n') ? 0 : 1;
  for (let at = text.indexOf('\n'); at >= 0; at = text.indexOf('\n', at + 1)) count += 1;
  return count;
}

export function sumLines(sections: readonly Section[]): number {
  return sections.reduce((sum, { text }) => sum + countLines(text), 0);
}
