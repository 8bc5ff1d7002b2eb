// Parses YAML, and rejects aliases that cannot be expanded in reasonable time.

import { isAlias, isCollection, isNode, isPair, LineCounter, parseDocument } from 'yaml';
import { createDiagnostic, type Diagnostic, type Position } from '../diagnostics/diagnostic.ts';
import { fail, type Result } from '../diagnostics/result.ts';
import { getErrorMessage } from '../io/read.ts';

interface AliasError {
  readonly message: string;
  readonly offset: number;
}

export const stackFileAdvice = {
  why: 'The services of the Control Plane cannot be read from it.',
  remedy: 'Pass the file that you deployed with "docker stack deploy -c FILE".',
};

/** The maximum number of values that YAML aliases may expand to. It allows a thousand services with shared settings. */
const maxAliasedNodes = 200_000;

/** Returns the value of a YAML document, with merge keys applied. */
export function parseYaml(text: string, file: string): Result<{ value: unknown }> {
  const lineCounter = new LineCounter();
  const document = parseDocument(text, { merge: true, lineCounter, prettyErrors: false });
  const errors =
    document.errors.length > 0
      ? document.errors.map(({ message, pos }) => ({ message, offset: pos[0] }))
      : checkAliases(document.contents);
  if (errors.length > 0) {
    return fail(
      ...errors.map(({ message, offset }) => {
        const { line, col } = lineCounter.linePos(offset);
        return describeInvalidYaml(message, file, { line, column: col });
      }),
    );
  }
  try {
    // Turn off the YAML library's limit on aliases, which rejects large valid stacks. checkAliases has its own limit.
    return { ok: true, value: document.toJS({ maxAliasCount: -1 }) };
  } catch (error) {
    return fail(describeInvalidYaml(getErrorMessage(error), file, null));
  }
}

function describeInvalidYaml(message: string, file: string, position: Position | null): Diagnostic {
  return createDiagnostic('INIT003', [file, position], {
    what: `invalid YAML: ${message}`,
    ...stackFileAdvice,
  });
}

/** Finds undefined, circular and excessively nested aliases without expanding any. */
function checkAliases(root: unknown): readonly AliasError[] {
  const errors: AliasError[] = [];
  const anchors = new Map<string, unknown>();
  const sizes = new Map<unknown, number>();
  let aliasedNodes = 0;

  function countValuesInAlias(name: string, offset: number): number {
    const size = sizes.get(anchors.get(name));
    if (size === undefined) {
      const problem = anchors.has(name) ? 'contains an alias to itself' : 'is not defined';
      errors.push({ message: `anchor &${name} ${problem}`, offset });
      return 0;
    }
    aliasedNodes += size;
    if (aliasedNodes > maxAliasedNodes && errors.length === 0) {
      errors.push({ message: `aliases expand to more than ${maxAliasedNodes} values`, offset });
    }
    return size;
  }

  function countValuesInNode(node: unknown): number {
    if (isAlias(node)) return countValuesInAlias(node.source, node.range?.[0] ?? 0);
    if (isPair(node)) return countValuesInNode(node.key) + countValuesInNode(node.value);
    if (isNode(node) && node.anchor !== undefined) anchors.set(node.anchor, node);
    let size = 1;
    if (isCollection(node)) for (const item of node.items) size += countValuesInNode(item);
    sizes.set(node, size);
    return size;
  }

  countValuesInNode(root);
  return errors;
}
