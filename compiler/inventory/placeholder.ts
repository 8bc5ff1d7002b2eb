// Placeholders stand for values that `plan init` could not determine.

const mark = '?? ';

/** Creates a value such as `?? on host-1: cat /etc/machine-id`. */
export function createPlaceholder(how: string): string {
  return mark + how;
}

/** Returns the hint that follows the `??` of a placeholder, or null if the value is not a placeholder. */
export function getPlaceholderHint(value: unknown): string | null {
  if (typeof value !== 'string' || !value.startsWith(mark.trim())) return null;
  return value.slice(mark.trim().length).trim();
}
