// What the scripts of earlier releases have called their parts.

/** The words that followed `# ---` at the start of each section, as alternatives of a regular expression. */
export const earlierMarkers = {
  main: 'page|values',
  functions: 'what the page calls|steps',
  runtime: 'frame|engine|library',
} as const;

export const earlierPreflightNames = ['prove', 'guards'];

/** In a list of changes, moves the line number that began an entry to its end, where the place now is. */
export function upgradeChangeList(list: string): string {
  return list.replace(/^# {3,}(\d+) ([! ] .*)$/gmu, '#     $2  @script:$1');
}
