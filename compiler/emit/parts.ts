// Text of a script -> its parts, and what its page says. What a script does stands once, in its template.

import { memoize } from '../util/memoize.ts';
import { type BashFunction, readFunctions } from './scripts/functions.ts';
import { quotedValue } from './templates.ts';

/** A script in its parts. Every line is in one of them. */
export interface ScriptParts {
  /** Its comment, its values and its page; and all lines that are in no function. */
  readonly page: string;
  /** What the page calls. */
  readonly functions: readonly BashFunction[];
  /** The end of the script, which is the same in all scripts. */
  readonly frame: string;
}

/** Where parts begin, in the scripts of every release. */
const marks = {
  page: /^# ---+ (?:page|values)/mu,
  functions: /^# ---+ (?:what the page calls|functions|steps)/mu,
  frame: /^# ---+ (?:frame|engine|library)/mu,
} as const;

/** Whether a text is a script of the recovery, of any release, and not another file that ends in .sh. */
export function isRecoveryScript(text: string): boolean {
  return marks.page.test(text) && marks.functions.test(text) && marks.frame.test(text);
}

/** The parts of a script. Another text is all page, apart from its functions. */
export function splitScript(text: string): ScriptParts {
  if (!isRecoveryScript(text)) {
    const { functions, left } = functionsApart(text);
    return { page: left, functions, frame: '' };
  }
  const [middle, end] = [text.search(marks.functions), text.search(marks.frame)];
  const { functions, left } = functionsApart(text.slice(middle, end));
  return { page: text.slice(0, middle) + left, functions, frame: text.slice(end) };
}

/** The functions of a text, and what is left. Thousands of scripts of a large cluster have the same few. */
const functionsApart = memoize((text) => {
  const functions = readFunctions(text);
  const left = functions.reduce((rest, each) => rest.replace(each.text, () => ''), text);
  return { functions, left: left.replace(/\n{2,}/gu, '\n') };
});

/** Bash without comments, quoted values and words with digits: the same for scripts of one kind. */
export function stripValues(text: string): string {
  return text
    .replace(/^#.*\n/gmu, '')
    .replace(quotedValue, "''")
    .replace(/''(?:\s+'')+/gu, "''")
    .replace(/[\w./-]*\d[\w./-]*/gu, '0');
}

/** What a script says about itself. */
export interface ScriptSummary {
  /** Such as `restore the snapshot on host-1`. */
  readonly title: string;
  /** What nobody can take back; empty for nothing. */
  readonly lasting: string;
  /** The sections of the guide that it carries out, such as `2.3`. */
  readonly sections: readonly string[];
}

/** Reads what the comment at the top of a script and its steps say. */
export function summarizeScript(script: string): ScriptSummary {
  const end = script.search(marks.functions);
  const text = end < 0 ? script : script.slice(0, end);
  const [, title = ''] = /^# \S+: (.*?)(?: \(guide, [^)]*\))?$/mu.exec(text) ?? [];
  const [, lasting = ''] = /^# Cannot be undone: (.*)$/mu.exec(text) ?? [];
  const steps = text.match(/^ *step '.*'$/gmu) ?? [];
  return { title, lasting, sections: steps.join('\n').match(/\b[1-8]\.[1-4][a-f]?\b/gu) ?? [] };
}
