// Scripts -> the texts that ShellCheck reads. plan's tests lint the functions, which are the same in every bundle.

/** A script, or the part of it that is read. */
export interface ScriptText {
  readonly path: string;
  readonly text: string;
}

/** What only the functions below the page use, set or end. */
const blind = 'SC2034,SC2154,SC2164,SC2317,SC2329';

/** Of each script its values and its page; complete scripts if that is asked for. */
export function sheetsOf(scripts: readonly ScriptText[], complete: boolean): readonly ScriptText[] {
  return scripts.map(({ path, text }) => {
    const end = text.includes('\n# ---- frame') ? text.indexOf('\n# ---- what the page calls') : -1;
    if (complete || end < 0) return { path, text };
    // In place of an empty comment, so that line numbers stay.
    return { path, text: text.slice(0, end + 1).replace(/^#$/mu, `# shellcheck disable=${blind}`) };
  });
}
