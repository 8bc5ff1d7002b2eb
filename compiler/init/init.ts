// Generates an inventory from a running cluster, a saved API response or a stack file.

import { closeSync, openSync, unlinkSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { findEnclosingBundle } from '../bundle/detect.ts';
import { exists } from '../bundle/tree.ts';
import { createDiagnostic, type Diagnostic, hasErrors } from '../diagnostics/diagnostic.ts';
import {
  fail,
  listFailures,
  type Report,
  type Result,
  reportCannotRun,
  reportProblems,
} from '../diagnostics/result.ts';
import { parseInventory } from '../inventory/parse.ts';
import { inventorySchema } from '../inventory/schema.ts';
import { isAboutPlaceholder } from '../inventory/unanswered.ts';
import { formatInputName, getErrorCode, getErrorMessage, readInputText } from '../io/read.ts';
import { quoteShellWord } from '../text/shell-quote.ts';
import { type Access, readApiFacts } from './api.ts';
import { compareWithCluster } from './changes.ts';
import { exampleInventory } from './example.ts';
import type { Facts } from './facts.ts';
import { readHostFacts } from './hosts.ts';
import { buildInventory } from './merge.ts';
import { checkSameCluster } from './same-cluster.ts';
import { readStackFacts } from './stack.ts';

/** The inputs and the output file of `plan init`. Without any input, an example inventory is written. */
export interface InitRequest {
  readonly api: Access | null;
  readonly hostsFile: string | null;
  readonly stackFile: string | null;
  readonly cluster: string | null;
  readonly out: string;
  /** The program and version to name in the inventory's notes, such as `plan init 0.1.0`. */
  readonly writtenBy: string;
}

/** A summary of the files that `plan init` has written. */
export interface Written {
  readonly file: string;
  /** The path of the JSON Schema that was written next to the inventory, or null if none was written. */
  readonly schema: string | null;
  readonly hosts: number;
  /** One diagnostic for each `??` placeholder that the user still has to fill in, in file order. */
  readonly questions: readonly Diagnostic[];
}

/**
 * Writes an inventory, even if it has problems, but never overwrites a file. The callback `complete` can fill in
 * placeholders before the file is written.
 */
export async function initInventory(
  request: InitRequest,
  complete = async (draft: string) => draft,
): Promise<Report<Written>> {
  const { out } = request;
  if (exists(out)) return reportCannotRun([describeExistingFile(out)]);
  const around = findEnclosingBundle(out);
  if (around !== null) return reportCannotRun([describeOutputInsideBundle(out, around)]);
  const sources = new Map<string, string>();
  const results = await readClusterInputs(request, sources);
  const problems = listFailures(results);
  const facts = results.flatMap((each) => (each.ok ? [each.facts] : []));
  if (problems.length > 0) {
    const isInvalidSource = problems.every(({ code }) => code === 'INIT002' || code === 'INIT003');
    return { ...(isInvalidSource ? reportProblems(problems) : reportCannotRun(problems)), sources };
  }
  const mismatches = checkSameCluster(facts);
  if (mismatches.length > 0) return reportProblems(mismatches);
  const inventory = facts.length === 0 ? null : buildInventory(facts, request);
  const text =
    inventory === null
      ? exampleInventory
      : await complete(`${JSON.stringify(inventory, null, 2)}\n`);
  const parsed = parseInventory(text, out);
  const questions = parsed.diagnostics.filter(isAboutPlaceholder);
  const diagnostics = parsed.diagnostics.filter((each) => !isAboutPlaceholder(each));
  try {
    createFile(out, text);
  } catch (error) {
    return reportCannotRun([
      getErrorCode(error) === 'EEXIST' ? describeExistingFile(out) : describeWriteError(out, error),
    ]);
  }
  sources.set(out, text);
  const schema = writeSchema(join(dirname(out), 'inventory.schema.json'));
  const hosts = inventory?.hosts.length ?? 3;
  const result = { file: out, schema, hosts, questions };
  return { exit: hasErrors(diagnostics) ? 1 : 0, diagnostics, sources, result };
}

/** Compares an inventory with the cluster. The exit status is 0 if they match, 1 if they differ, and 2 on an error. */
export async function compareInventory(
  request: InitRequest,
  given: string,
): Promise<Report<{ file: string; notCompared: readonly string[] }>> {
  const input = await readInputText(given);
  if (!input.ok) return reportCannotRun(input.diagnostics);
  const { text } = input;
  const file = formatInputName(given);
  const parsed = parseInventory(text, file);
  const sources = new Map([[file, text]]);
  if (!parsed.ok) return { ...reportProblems(parsed.diagnostics), sources };
  const [source] = await readClusterInputs(request, sources);
  if (!source?.ok) return { ...reportCannotRun(source?.diagnostics ?? []), sources };
  const { differences, notCompared } = compareWithCluster(parsed.inventory, source.facts);
  const why = 'A bundle compiled from this inventory does not match the cluster.';
  const remedy = 'Correct the inventory, then compile and review a new bundle.';
  return {
    exit: differences.length === 0 ? 0 : 1,
    diagnostics: differences.map((what) =>
      createDiagnostic('INIT006', file, { what, why, remedy }),
    ),
    sources,
    result: { file, notCompared },
  };
}

type Source = Result<{ facts: Facts }>;

/** Reads what each input of `plan init` says about the cluster: the API, a saved list of hosts, and a stack file. */
async function readClusterInputs(
  { api, hostsFile, stackFile }: InitRequest,
  sources: Map<string, string>,
): Promise<readonly Source[]> {
  const all: Source[] = [];
  if (api !== null) all.push(await readApiFacts(api));
  if (hostsFile !== null) all.push(await readSourceFile(hostsFile, sources, parseHostsFile));
  if (stackFile !== null) all.push(await readSourceFile(stackFile, sources, readStackFacts));
  return all;
}

async function readSourceFile(
  given: string,
  sources: Map<string, string>,
  read: (text: string, file: string) => Source,
): Promise<Source> {
  const file = formatInputName(given);
  const input = await readInputText(given);
  if (!input.ok) return input;
  sources.set(file, input.text);
  return read(input.text, file);
}

function parseHostsFile(given: string, file: string): Source {
  // Strip the HTTP headers, which "curl -i" saves along with the body.
  const text = given.replace(/^HTTP\/.*?\n\n/su, '');
  const message = {
    why: 'The inventory is built from the list of hosts.',
    // Never suggest overwriting the file: the user may have passed the wrong one.
    remedy: /(?:^|\{)\s*"?services"?\s*:/mu.test(text)
      ? `This looks like a stack file. Use: --from-stack ${quoteShellWord(file)}`
      : 'Save the response to a new file: curl --fail http://HOST:3000/v1/hosts >NEW_FILE',
  };
  let value: unknown;
  try {
    value = JSON.parse(text);
  } catch (error) {
    const what = text.trim() === '' ? 'the file is empty' : `not JSON: ${getErrorMessage(error)}`;
    return fail(createDiagnostic('INIT002', file, { what, ...message }));
  }
  const read = readHostFacts(value, file);
  if (read.ok) return read;
  return fail(
    createDiagnostic('INIT002', file, { what: `invalid host list: ${read.reason}`, ...message }),
  );
}

/** Writes a new file. Throws if the file exists, and leaves no partial file behind. */
function createFile(file: string, text: string): void {
  const descriptor = openSync(file, 'wx');
  try {
    writeFileSync(descriptor, text);
  } catch (error) {
    unlinkSync(file);
    throw error;
  } finally {
    closeSync(descriptor);
  }
}

/**
 * Writes the inventory's JSON Schema file, and returns its path. Returns null if the file already exists or cannot be
 * written. That is not an error, because the schema only helps editors.
 */
function writeSchema(file: string): string | null {
  try {
    createFile(file, `${JSON.stringify(inventorySchema(), null, 2)}\n`);
    return file;
  } catch {
    return null;
  }
}

function describeExistingFile(file: string): Diagnostic {
  return createDiagnostic('INIT004', file, {
    what: `${file} already exists`,
    why: '"plan init" never overwrites a file.',
    remedy: 'Move it, or write to another file: --out FILE.',
  });
}

function describeOutputInsideBundle(file: string, bundle: string): Diagnostic {
  return createDiagnostic('INIT005', file, {
    what: `${file} would be inside the bundle ${bundle}`,
    why: 'That bundle would no longer match its review.',
    remedy: 'Write to a file outside of it: --out FILE.',
  });
}

function describeWriteError(file: string, error: unknown): Diagnostic {
  return createDiagnostic('INIT005', file, {
    what: `the inventory cannot be written: ${getErrorMessage(error)}`,
    why: 'No file was changed.',
    remedy: 'Fix the reported error, or write to another file: --out FILE.',
  });
}
