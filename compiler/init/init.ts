// A running cluster, a saved answer or a stack file -> an inventory that nobody has to type.

import { closeSync, openSync, unlinkSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { findEnclosingBundle } from '../bundle/detect.ts';
import { exists } from '../bundle/tree.ts';
import { createDiagnostic, type Diagnostic, hasErrors } from '../diagnostics/diagnostic.ts';
import { quoteShellWord } from '../inventory/file-type.ts';
import { parseInventory } from '../inventory/parse.ts';
import { inventorySchema } from '../inventory/schema.ts';
import { getErrorCode, getErrorMessage, inputName, readInput } from '../io/read.ts';
import { type Access, readApiFacts } from './api.ts';
import { listChanges } from './changes.ts';
import { exampleInventory } from './example.ts';
import type { Facts } from './facts.ts';
import { readHostFacts } from './hosts.ts';
import { buildInventory } from './merge.ts';
import { readStackFacts } from './stack.ts';

/** Where to learn from, and where to write. Without any source, the example is written. */
export interface InitRequest {
  readonly api: Access | null;
  readonly hostsFile: string | null;
  readonly stackFile: string | null;
  readonly cluster: string | null;
  readonly out: string;
  /** Such as `plan init 0.1.0`. */
  readonly writtenBy: string;
}

/** What was written. */
export interface Written {
  readonly file: string;
  /** The JSON Schema next to it, if it was not there. */
  readonly schema: string | null;
  readonly hosts: number;
  /** What has still to be answered, in the order of the file. */
  readonly questions: readonly Diagnostic[];
}

/** `exit`: 0 written, 1 written with problems or a source has problems, 2 could not. */
export interface Init {
  readonly exit: 0 | 1 | 2;
  readonly diagnostics: readonly Diagnostic[];
  readonly sources: ReadonlyMap<string, string>;
  readonly result: Written | null;
}

/** Writes an inventory, unless there is a file of this name. */
export async function initInventory(request: InitRequest): Promise<Init> {
  const { out } = request;
  if (exists(out)) return failed(2, [taken(out)]);
  const around = findEnclosingBundle(out);
  if (around !== null) return failed(2, [inside(out, around)]);
  const sources = new Map<string, string>();
  const learned = await learn(request, sources);
  const problems = learned.flatMap((each) => ('problems' in each ? each.problems : []));
  const facts = learned.flatMap((each) => ('problems' in each ? [] : [each]));
  if (problems.length > 0) {
    const could = problems.every(({ code }) => code === 'INIT002' || code === 'INIT003');
    return { ...failed(could ? 1 : 2, problems), sources };
  }
  const inventory = facts.length === 0 ? null : buildInventory(facts, request);
  const text = inventory === null ? exampleInventory : `${JSON.stringify(inventory, null, 2)}\n`;
  const parsed = parseInventory(text, out);
  const questions = parsed.diagnostics.filter(({ code }) => code === 'INV061');
  const diagnostics = parsed.diagnostics.filter(({ code }) => code !== 'INV061');
  try {
    create(out, text);
  } catch (error) {
    return failed(2, [getErrorCode(error) === 'EEXIST' ? taken(out) : unwritable(out, error)]);
  }
  sources.set(out, text);
  const schema = writeSchema(join(dirname(out), 'inventory.schema.json'));
  const hosts = inventory?.hosts.length ?? 3;
  const result = { file: out, schema, hosts, questions };
  return { exit: hasErrors(diagnostics) ? 1 : 0, diagnostics, sources, result };
}

/** What an inventory says of the cluster that is no longer so. `exit`: 0 nothing, 1 something, 2 could not. */
export async function compareInventory(request: InitRequest, given: string) {
  const text = await readInput(given);
  if (typeof text !== 'string') return failed(2, [text]);
  const file = inputName(given);
  const parsed = parseInventory(text, file);
  const sources = new Map([[file, text]]);
  if (!parsed.ok) return { ...failed(1, parsed.diagnostics), sources };
  const [learned] = await learn(request, sources);
  if (learned === undefined || 'problems' in learned) return failed(2, learned?.problems ?? []);
  const diagnostics = listChanges(file, parsed.inventory.hosts, learned.hosts);
  return {
    exit: diagnostics.length === 0 ? 0 : 1,
    diagnostics,
    sources,
    result: { file },
  } as const;
}

interface Problems {
  readonly problems: readonly Diagnostic[];
}

async function learn(
  { api, hostsFile, stackFile }: InitRequest,
  sources: Map<string, string>,
): Promise<readonly (Facts | Problems)[]> {
  const all: (Facts | Problems)[] = [];
  if (api !== null) {
    const facts = await readApiFacts(api);
    all.push(
      'what' in facts ? { problems: [createDiagnostic('INIT001', api.url.origin, facts)] } : facts,
    );
  }
  if (hostsFile !== null) all.push(await fromFile(hostsFile, sources, hostsIn));
  if (stackFile !== null) all.push(await fromFile(stackFile, sources, stackIn));
  return all;
}

async function fromFile(
  given: string,
  sources: Map<string, string>,
  read: (text: string, file: string) => Facts | Problems,
): Promise<Facts | Problems> {
  const file = inputName(given);
  const text = await readInput(given);
  if (typeof text !== 'string') return { problems: [text] };
  sources.set(file, text);
  return read(text, file);
}

function hostsIn(given: string, file: string): Facts | Problems {
  // "curl -i" saves the header, too.
  const text = given.replace(/^HTTP\/.*?\n\n/su, '');
  const words = {
    why: 'The hosts of the cluster are not known without it.',
    // No command that writes to this file: it may be something else that is still needed.
    remedy: /(?:^|\{)\s*"?services"?\s*:/mu.test(text)
      ? `This looks like a stack file. Use: --from-stack ${quoteShellWord(file)}`
      : 'Save the answer to a new file: curl --fail http://HOST:3000/v1/hosts >NEW_FILE',
  };
  let value: unknown;
  try {
    value = JSON.parse(text);
  } catch (error) {
    const what = text.trim() === '' ? 'the file is empty' : `not JSON: ${getErrorMessage(error)}`;
    return { problems: [createDiagnostic('INIT002', file, { what, ...words })] };
  }
  const facts = readHostFacts(value, file);
  if (typeof facts !== 'string') return facts;
  return {
    problems: [
      createDiagnostic('INIT002', file, { what: `this cannot be used: ${facts}`, ...words }),
    ],
  };
}

function stackIn(text: string, file: string): Facts | Problems {
  const facts = readStackFacts(text, file);
  if (!Array.isArray(facts)) return facts as Facts;
  return {
    problems: facts.map(({ position, ...words }) =>
      createDiagnostic('INIT003', [file, position], words),
    ),
  };
}

/** Writes a new file, never over one that has appeared in between, and complete or not at all. */
function create(file: string, text: string): void {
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

/** For editors. A file that is there stays as it is; and nobody needs this one. */
function writeSchema(file: string): string | null {
  try {
    create(file, `${JSON.stringify(inventorySchema(), null, 2)}\n`);
    return file;
  } catch {
    return null;
  }
}

function taken(file: string): Diagnostic {
  return createDiagnostic('INIT004', file, {
    what: `${file} is already there`,
    why: '"plan init" never overwrites a file.',
    remedy: 'Move it, or write to another file: --out FILE.',
  });
}

function inside(file: string, bundle: string): Diagnostic {
  return createDiagnostic('INIT005', file, {
    what: `${file} would be inside of the bundle ${bundle}`,
    why: 'That bundle would no longer be as reviewed.',
    remedy: 'Write to a file outside of it: --out FILE.',
  });
}

function unwritable(file: string, error: unknown): Diagnostic {
  return createDiagnostic('INIT005', file, {
    what: `the inventory cannot be written: ${getErrorMessage(error)}`,
    why: 'No file was changed.',
    remedy: 'Fix the reported error, or write to another file: --out FILE.',
  });
}

function failed(exit: 1 | 2, diagnostics: readonly Diagnostic[]): Init {
  return { exit, diagnostics, sources: new Map(), result: null };
}
