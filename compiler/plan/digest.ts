// Canonical JSON (keys sorted by code unit, no spaces) and its SHA-256.

import { sha256 } from '../util/sha256.ts';

/** The canonical text of a JSON value, independent of the order of its keys. */
export function toCanonicalJson(value: unknown): string {
  if (typeof value === 'string') return quoted(value);
  if (typeof value !== 'object' || value === null) return JSON.stringify(value);
  // One text that grows: a plan has tens of thousands of values, and is digested several times.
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

/** As JSON.stringify, which is slow for a text that has nothing to escape. */
function quoted(text: string): string {
  return /^[ !#-[\]-~]*$/u.test(text) ? `"${text}"` : JSON.stringify(text);
}

/** The sha256 of a JSON value's canonical text. */
export function digestJson(value: unknown): string {
  return sha256(toCanonicalJson(value));
}

/** A plan with another field, and with the digest that it then has. */
export function withDigest<Fields extends object>(
  plan: Fields,
): Fields & { readonly digest: string } {
  return { ...plan, digest: planDigest(plan) };
}

/** The digest that a plan states: of all of its fields but this one. */
export function planDigest(plan: object): string {
  return digestJson({ ...plan, digest: null });
}
