// Rewrites values that were pasted from elsewhere into the one spelling that the schema accepts.

import { asRecord, isObject } from '../io/json.ts';
import { tidyDirectory, tidyPath } from './path.ts';

/**
 * Normalizes the spelling of the paths and age public keys in a parsed inventory, in place. A value of the wrong type
 * is left unchanged, for validation to report.
 */
export function tidyPastedValues(inventory: unknown): void {
  const { hosts, swarm, systemd, api, recovery, before } = asRecord(inventory);
  const { tools, snapshot } = asRecord(recovery);
  for (const host of Array.isArray(hosts) ? hosts : [])
    rewriteStrings(host, ['dataDirectory'], tidyDirectory);
  rewriteStrings(tools, ['directory'], tidyDirectory);
  rewriteStrings(snapshot, ['path'], tidyPath);
  rewriteStrings(swarm, ['stackFile', 'dockerSocket'], tidyPath);
  rewriteStrings(systemd, ['configFile'], tidyPath);
  rewriteStrings(api, ['caCert', 'clientCert', 'clientKey'], tidyPath);
  rewriteStrings(before, ['files'], tidyPath);
  rewriteStrings(before, ['recipients'], tidyRecipient);
  // `plan init` lets the user answer null to skip any optional value. So treat `recipients: [null]` as an empty list.
  if (isObject(before) && JSON.stringify(before.recipients) === '[null]') {
    Object.assign(before, { recipients: [] });
  }
}

/** Removes the label that age-keygen puts in front of a public key, both in its output and in the key file. */
function tidyRecipient(text: string): string {
  return text.replace(/^(?:# )?public key: /iu, '');
}

/** Rewrites, in place, each string or list of strings that an object has under the given keys. */
function rewriteStrings(
  parent: unknown,
  keys: readonly string[],
  tidy: (text: string) => string,
): void {
  if (!isObject(parent)) return;
  const tidyString = (value: unknown) => (typeof value === 'string' ? tidy(value) : value);
  for (const key of keys.filter((each) => Object.hasOwn(parent, each))) {
    const value = parent[key];
    Object.assign(parent, {
      [key]: Array.isArray(value) ? value.map(tidyString) : tidyString(value),
    });
  }
}
