// Canonical JSON (keys sorted by code unit, no spaces) and its SHA-256.

import stringify from 'safe-stable-stringify';
import { sha256 } from '../io/sha256.ts';

/** The canonical text of a JSON value, independent of the order of its keys. */
export function toCanonicalJson(value: unknown): string {
  return stringify(value) ?? '';
}

/** The sha256 of a JSON value's canonical text. */
export function digestJson(value: unknown): string {
  return sha256(toCanonicalJson(value));
}

/** Returns the contents of plan.json with the field `digest` set to the hash of all other fields. */
export function withDigest<Fields extends object>(
  plan: Fields,
): Fields & { readonly digest: string } {
  return { ...plan, digest: planDigest(plan) };
}

/** Hashes every field of a plan except the digest itself. */
export function planDigest(plan: object): string {
  return digestJson({ ...plan, digest: null });
}
