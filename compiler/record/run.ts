// Defines one run of a script, and describes the run's result in words.

import { parseOldScriptName } from '../earlier/names.ts';

/** One run of a script with --apply. The result fields are null if the run was interrupted. */
export interface Run {
  /**
   * The start time in UTC, as ISO 8601. For an interrupted run, only the time of its first change is known, so that
   * time is used.
   */
  readonly began: string;
  readonly host: string;
  readonly plan: string;
  readonly incident: number;
  readonly script: string;
  readonly sha256: string | null;
  readonly arguments: readonly string[];
  readonly login: string | null;
  /** The user who started the script with sudo, or root. Null in logs of plan 0.7.0 or earlier. */
  readonly user: string | null;
  /** The effects that the operator was shown and has confirmed. */
  readonly confirmed: readonly string[];
  readonly ended: string | null;
  readonly status: number | null;
  readonly step: string | null;
  readonly seconds: number | null;
  readonly changes: number | null;
  /** Why the run failed, in words. Null if the run succeeded. */
  readonly failure: string | null;
}

const statusWords: Readonly<Record<number, string>> = {
  3: 'changes are pending',
  64: 'wrong usage',
  69: 'a tool is missing',
  75: 'stopped for now',
  77: 'not run as root',
  78: 'refused',
  130: 'interrupted',
  143: 'terminated',
};

export function describeStatus(status: number | null): string {
  if (status === null) return 'interrupted';
  return status === 0 ? 'done' : (statusWords[status] ?? 'failed');
}

/** Describes why a run failed. `detail` is the logged error or, for an interrupted run, the last step that began. */
export function describeFailure(status: number | null, detail: string | undefined): string | null {
  if (status === 0) return null;
  if (status !== null) return `${describeStatus(status)}${detail ? `: ${detail}` : ''}`;
  return `interrupted${detail ? ` in the step "${detail}"` : ''}: the log shows no exit, so the script was killed, lost power or is still running`;
}

export const isRemoval = (run: Run): boolean => getScriptAction(run).startsWith('remove:');

/** Returns the kind of script that ran, and any host that it acted on, such as `prepare` or `remove:host-2`. */
export function getScriptAction({ script, host }: Pick<Run, 'script' | 'host'>): string {
  const earlier = parseOldScriptName(script, [host]);
  if (earlier === undefined) return script.replace(/@.*/u, '');
  return earlier.target === null ? earlier.role : `${earlier.role}:${earlier.target}`;
}
