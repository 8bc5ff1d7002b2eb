// Treats an optional setting as unset if it still has the `??` placeholder that `plan init` wrote. A later release may
// add such a placeholder. A user's script that fills in only the older ones must keep working.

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

/**
 * Removes the placeholders of optional settings from the parsed JSON, so that the defaults apply. Returns a diagnostic
 * for each removed placeholder.
 */
export function removeOptionalPlaceholders(
  document: JsonDocument,
  file: string,
): readonly Diagnostic[] {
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
      why: 'The setting is optional, and stays unset until you answer.',
      remedy: `Answer it: ${how}`,
    });
  });
}

/**
 * Whether backups are copied off the host. If so, the user must answer the question about the encryption key. A backup
 * contains the cluster's CA key, so sending it unencrypted must be an explicit choice.
 */
function hasOffHostTarget({ rsync, rclone }: Readonly<Record<string, unknown>>): boolean {
  return [rsync, rclone].some(
    (target) => typeof target === 'string' && getPlaceholderHint(target) === null,
  );
}

/** Whether a diagnostic is about a placeholder, required or optional. */
export function isAboutPlaceholder({ code }: Diagnostic): boolean {
  return code === 'INV061' || code === 'INV063';
}
