// Canonical JSON (keys sorted by code unit, no spaces) and its SHA-256.

import { sha256 } from '../io/sha256.ts';

/** The canonical text of a JSON value, independent of the order of its keys. */
export function toCanonicalJson(value: unknown): string {
  if (typeof value === 'string') return quoted(value);
  if (typeof value !== 'object' || value === null) return JSON.stringify(value);
  // Appending to one string is fastest, and a plan has tens of thousands of values.
  let text = '';
  if (Array.isArray(value)) {
    for (const inner of value) text += `${text === '' ? '' : ','}${toCanonicalJson(inner)}`;
    return `[${text}]`;
  }
  const members: Readonly<Record<string, unknown>> = { ...value };
  for (const key of Object.keys(members).sort()) {
    text += `${text === '' ? '' : ','}${quoted(key)}:${toCanonicalJson(members[key])}`;
  }
  return `{${text}}`;
}

/** Like JSON.stringify, but faster for strings that need no escaping. */
function quoted(text: string): string {
  return /^[ !#-[\]-~]*$/u.test(text) ? `"${text}"` : JSON.stringify(text);
}

/** The sha256 of a JSON value's canonical text. */
export function digestJson(value: unknown): string {
  return sha256(toCanonicalJson(value));
}

/** Adds a field to a plan and recomputes its digest. */
export function withDigest<Fields extends object>(
  plan: Fields,
): Fields & { readonly digest: string } {
  return { ...plan, digest: planDigest(plan) };
}

/** Hashes every field of a plan except the digest itself. */
export function planDigest(plan: object): string {
  return digestJson({ ...plan, digest: null });
}
