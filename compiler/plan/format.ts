// The version of plan.json's format.

/** The current format of plan.json. Increment it whenever the schema changes. read.ts reads all earlier formats. */
export const planFormat = 'plan/9';

/** Parses the number from a format such as `plan/4`, or returns null. */
export function parseFormatVersion(format: unknown): number | null {
  const [, number] = /^plan\/([1-9][0-9]{0,8})$/u.exec(String(format)) ?? [];
  return number === undefined ? null : Number(number);
}
