// The section headings and lists of changes in the scripts of earlier releases.

/**
 * The section headings (`# --- TITLE`) in scripts of earlier releases. Each value is a regular expression for the
 * titles.
 */
export const earlierMarkers = {
  main: 'page|values',
  functions: 'what the page calls|steps',
  runtime: 'frame|engine|library',
} as const;

export const earlierPreflightNames = ['prove', 'guards'];

/**
 * Converts an older script's list of changes to the current format, by moving each line number to the end of its entry.
 */
export function upgradeChangeList(list: string): string {
  return list.replace(/^# {3,}(\d+) ([! ] .*)$/gmu, '#     $2  @script:$1');
}
