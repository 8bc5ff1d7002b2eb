// The version of the form of a plan.

/** Raised whenever the shape of a plan changes. read.ts reads all earlier ones. */
export const planFormat = 'plan/5';

/** The number of a format such as `plan/4`; null if it is none. */
export function formatNumber(format: unknown): number | null {
  const [, number] = /^plan\/([1-9][0-9]{0,8})$/u.exec(String(format)) ?? [];
  return number === undefined ? null : Number(number);
}
