// Judges a run with a fault by comparing it with the same run without one.

import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { isFile, listEntries } from '../../../compiler/bundle/tree.ts';
import { Finding } from '../../../compiler/drill/invariants.ts';
import type { Result } from '../../../compiler/drill/world.ts';

export interface Outcome {
  readonly status: number;
  readonly output: string;
  /** What it has told the operator about the cluster, and about what comes next. */
  readonly statements: readonly string[];
  /** The state of the world, and the irreversible SQL that was sent. */
  readonly facts: readonly string[];
}

const omitNumbers = (text: string) =>
  text
    .replace(/\d{4}-?\d\d-?\d\d[-T ]\d\d:?\d\d:?\d\d\S*?(?=["\s)]|$)|\b\d+ h \d+ min/gu, 'TIME')
    .replace(/\b(?=[a-f]*\d)[0-9a-f]{8,}\b|H4sI[A-Za-z0-9+/=]+/gu, 'NUMBER')
    .replace(/(?<="notes":")(.+?)\\n\1/u, '$1'); // a note is saved before its key is deleted, so it may be repeated

const stateWithValue =
  /^state\/(keys|members\/\w|record|primary|stopped|users|swarm-id|service\/.*\/(replicas|env|labels|mounts|constraints)$|node\/.*\/mark$|host\/.*\/(cp|unit|swarm)$)|\/commits$/u;

/** What a second attempt may leave besides its result. Its plan differs, because it starts from what the first has done. */
const leftovers =
  /plan-recovery\/log$|\/attempt-\d|\.(old|new|~\d+~)$|\/steps$|\/restore-plan\.json$|\/restarted\.|\/new\/member\//u;

/** The Control Plane treats this file as missing. A second attempt to join sets the first attempt's copy aside. */
const isPlaceholder = (file: string) =>
  file.endsWith('/generated.config.json') && readFileSync(file, 'utf8') === '{}\n';

/** These differ from run to run, or stand for data that the state of the world describes. */
const opaque = /\.(log|crt|db|wal|age)$|\/snap\/db$/u;

/** Returns the text of a file, or that of a backup's description of its host, with every positive count as N. */
function readContents(file: string): readonly string[] {
  if (opaque.test(file)) return [];
  const text = file.endsWith('.tar')
    ? execFileSync('tar', ['-xOf', file, '--wildcards', '*.json'], { encoding: 'utf8' })
    : readFileSync(file, 'utf8');
  return omitNumbers(text)
    .replace(/(?<![\w.-])[1-9]\d*(?![\w.])/gu, 'N')
    .split('\n')
    .map((line) => line.trim())
    .filter(Boolean);
}

/** Follows no link, because each disk has one to /run, which here is the test machine's own. */
function listState(world: string): readonly string[] {
  return ['state', 'disk']
    .flatMap((folder) => listEntries(world, folder))
    .filter((path) => isFile(join(world, path)))
    .flatMap((path) => {
      if (stateWithValue.test(path)) {
        const lines = readFileSync(join(world, path), 'utf8').trim().split('\n');
        return lines.filter(Boolean).map((line) => `${path}: ${line}`);
      }
      if (isPlaceholder(join(world, path))) return [];
      if (!/^(disk|state\/instance)\//u.test(path) || leftovers.test(path)) return [];
      return [path, ...readContents(join(world, path)).map((line) => `${path} has ${line}`)];
    });
}

const irreversibleSql =
  /SET plan\.position = [^;]*|pg_(?:drop_replication_slot|create_logical_replication_slot)|setval|SET default_transaction_read_only/gu;

const statement =
  /^(ERROR|Fix|WARNING|Next|Holding|Promoting|Data loss|At risk|Cannot be undone|Quorum lost|Unfinished|Left to do|The recovery is|app +[A-Za-z]| {2}\S+ {2,}[a-z]| *"state")/u;

/** `results` are those of one command, and of its rerun if there was one. */
export function describeOutcome(world: string, results: readonly Result[]): Outcome {
  const { status = 0, output = '' } = results.at(-1) ?? {};
  const sql = results
    .flatMap(({ calls }) => calls)
    .flatMap(({ command }) => command.match(irreversibleSql) ?? []);
  return {
    status,
    output,
    statements: output
      .split('\n')
      .filter((line) => statement.test(line))
      .map(omitNumbers),
    facts: [...new Set([...listState(world), ...sql].map(omitNumbers))].sort(),
  };
}

const subtract = (all: readonly string[], others: readonly string[]) =>
  all.filter((each) => !others.includes(each));

function listDifferences(before: readonly string[], after: readonly string[]): readonly string[] {
  return [
    ...subtract(before, after).map((line) => `- ${line}`),
    ...subtract(after, before).map((line) => `+ ${line}`),
  ];
}

export function isSameResult(usual: Outcome, struck: Outcome): boolean {
  return (
    usual.status === struck.status &&
    listDifferences(usual.facts, struck.facts).length === 0 &&
    listDifferences(usual.statements, struck.statements).length === 0
  );
}

const admission =
  /[Cc]ould not|has changed since the restore plan was made|command failed|failed(:|$| to start)|did not (succeed|respond|join)|no response to|returned no|does not answer|Not answering yet|timed out|not known until|without reporting an error/mu;

/** An error that names no cause, but only what is left undone. */
const leftUndone = /^ERROR: these nodes still have no primary/u;

const drasticAdvice =
  /--from|backup|--replace|--retire|--accept-divergence|(?<!last resort is a .*)(swarm leave|new Swarm)/u;

/** Requires that a run with another result says what it could not do, and blames nothing else. */
export function checkAdmission(usual: Outcome, struck: Outcome): void {
  const news = subtract(struck.output.split('\n'), usual.output.split('\n'));
  const statements = subtract(struck.statements, usual.statements);
  const errors = statements.filter((line) => line.startsWith('ERROR'));
  const blame = errors.find((line) => !admission.test(line) && !leftUndone.test(line));
  const advice = statements
    .map((line) => line.replace(/(what is left|this script again): .*/u, '')) // a step's title, or the same command
    .find((line) => line.startsWith('Fix') && drasticAdvice.test(line));
  if (blame !== undefined) throw new Finding(`it blames something else: ${blame}`);
  if (advice !== undefined) throw new Finding(`its advice is drastic: ${advice}`);
  if (usual.status !== 0 && struck.status === 0) throw new Finding('it succeeds, but must not');
  if (!news.some((line) => admission.test(line))) {
    const differences = [
      `status ${struck.status}`,
      ...listDifferences(usual.statements, struck.statements),
      ...listDifferences(usual.facts, struck.facts),
    ];
    throw new Finding(`it has another result, without a word: ${differences.join('; ')}`);
  }
}

/** A rerun may include a script on another host, which then saves a new address that it would have learned later. */
function isAddressLearnedEarly(difference: string, usual: Outcome): boolean {
  const move = /^\+ .*(\/plan-recovery\/addresses has .*)/u.exec(difference)?.[1];
  return move !== undefined && usual.facts.some((fact) => fact.endsWith(move));
}

/** Requires that a rerun has ended where a run without a fault does. `usuals` are those endings, the usual one first. */
export function checkRerun(rerun: Outcome, usuals: readonly [Outcome, ...Outcome[]]): void {
  const alike = usuals.filter(({ facts }) => facts.join() === rerun.facts.join());
  const usual = alike.find(({ status }) => status === rerun.status) ?? alike[0] ?? usuals[0];
  const differences = listDifferences(usual.facts, rerun.facts).filter(
    (difference) => !isAddressLearnedEarly(difference, usual),
  );
  if (rerun.status !== usual.status) throw new Finding(`the rerun exits with ${rerun.status}`);
  if (differences.length > 0)
    throw new Finding(`the rerun ends differently: ${differences.join('; ')}`);
}

/** `set -e` has stopped it, which it does whatever the status. */
export const wasStoppedAtOnce = ({ output }: Outcome): boolean =>
  /^ERROR: (could not read .* \(line \d+, |command failed with status)/mu.test(output);
