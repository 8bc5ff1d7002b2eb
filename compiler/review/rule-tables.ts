// Shows each rule that can lose data as a table. The decisions in a table are not written down anywhere: they come from
// running the rule itself on the examples in templates/rules/.

import { loadJq } from 'jq-wasm';
import { parse } from 'yaml';
import * as z from 'zod';
import { loadJqProgram } from '../emit/library.ts';
import { memoize } from '../text/memoize.ts';

const input = z.record(z.string(), z.unknown());

const ruleObject = z.strictObject({
  title: z.string(),
  /** The name of the rule's jq file, and of the bash function through which the scripts run it. */
  file: z.string(),
  function: z.string(),
  /** Reads an example, and prints `[OUTCOME, SUBJECT]`. The word RULE stands for the text of the jq file. */
  run: z.string(),
  /** Finds the outcomes in the jq file, so that a new one cannot be forgotten here. */
  outcomePattern: z.string(),
  /** The decision and the reason for each outcome. A decision has %s in place of the subject. */
  outcomes: z.record(z.string(), z.tuple([z.string(), z.string()])),
  usual: input,
  /** For each situation, how its input differs from the usual one. */
  examples: z.record(z.string(), input),
});

const jq = await loadJq();

/** Takes the text of a file of templates/rules/. Throws unless the examples lead to exactly the rule's outcomes. */
export const buildRuleTable = memoize((text) => {
  const rule = ruleObject.parse(parse(text));
  const program = loadJqProgram(rule.file);
  const results = runExamples(rule, program);

  const reached = results.flatMap(([outcome]) => [outcome, ...outcome.split(' ')]);
  const possible = program
    .matchAll(new RegExp(rule.outcomePattern, 'gu'))
    .map(([, name = '']) => name);
  const missing = new Set([...possible, ...Object.keys(rule.outcomes)]).difference(
    new Set(reached),
  );
  if (missing.size > 0)
    throw new Error(`no example of ${rule.file}.jq leads to ${[...missing].join(', ')}`);

  const rows = Object.keys(rule.examples).map((situation, index) => {
    const [outcome = '', subject] = results[index] ?? [];
    const [decision, reason] = rule.outcomes[outcome] ?? [];
    if (decision === undefined)
      throw new Error(`the outcome ${outcome} of ${rule.file}.jq is not described`);
    return { situation, decision: decision.replace('%s', subject ?? ''), reason };
  });
  return { title: rule.title, function: rule.function, rows };
});

function runExamples(rule: z.output<typeof ruleObject>, program: string) {
  const { stdout, stderr, exitCode } = jq.raw(
    JSON.stringify(rule),
    `[.usual * .examples[] | ${rule.run.replace('RULE', () => `${program}\n`)}]`,
  );
  if (exitCode !== 0) throw new Error(`${rule.file}.jq has failed on its examples: ${stderr}`);
  return z.array(z.tuple([z.string()], z.string().nullable())).parse(JSON.parse(stdout));
}
