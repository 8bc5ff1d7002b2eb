// Handles the `??` placeholders that `plan init` has written for optional keys. An automated job fills in only the
// placeholders of the release that it was written for, so an unanswered optional one must not make the inventory
// invalid.

import { createDiagnostic, type Diagnostic } from '../diagnostics/diagnostic.ts';
import { asRecord } from '../io/json.ts';
import type { JsonDocument } from './json.ts';
import { getPlaceholderHint } from './placeholder.ts';

const optionalQuestions = [
  ['swarm', 'stackFile'],
  ['before', 'rsync'],
  ['before', 'rclone'],
  ['before', 'recipients'],
] as const;

/** Removes these placeholders from the parsed JSON, so that the defaults apply, and returns a note for each. */
export function skipOptionalQuestions(document: JsonDocument, file: string): readonly Diagnostic[] {
  return optionalQuestions.flatMap(([section, key]) => {
    const parent = asRecord(asRecord(document.value)[section]);
    const value = parent[key];
    const isList = Array.isArray(value) && value.length === 1;
    const how = getPlaceholderHint(isList ? value[0] : value);
    if (how === null || (key === 'recipients' && hasOffHostTarget(parent))) return [];
    Reflect.deleteProperty(parent, key);
    const position = document.locate(isList ? [section, key, 0] : [section, key]);
    return createDiagnostic('INV063', [file, position], {
      what: `${section}.${key}${isList ? '[0]' : ''} is not answered yet`,
      why: 'It is optional, and stays unset until then.',
      remedy: `Answer it: ${how}`,
    });
  });
}

/**
 * With an off-host target, the placeholder for the encryption key must be answered. A backup contains the cluster's CA
 * key, so it may leave the host unencrypted only by the owner's explicit choice.
 */
function hasOffHostTarget({ rsync, rclone }: Readonly<Record<string, unknown>>): boolean {
  return [rsync, rclone].some(
    (target) => typeof target === 'string' && getPlaceholderHint(target) === null,
  );
}

/** Whether a diagnostic is about a placeholder, required or optional. */
export function isOpenQuestion({ code }: Diagnostic): boolean {
  return code === 'INV061' || code === 'INV063';
}
