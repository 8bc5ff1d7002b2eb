import type { Result } from '../../compiler/diagnostics/result.ts';

/** Returns the result of a call that the test expects to succeed. */
export function unwrap<Given extends Result<unknown, unknown>>(
  result: Given,
): Extract<Given, { readonly ok: true }> {
  if (!result.ok) throw new Error(JSON.stringify(result));
  return result as Extract<Given, { readonly ok: true }>;
}
