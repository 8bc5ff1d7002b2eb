// A command-line option of an emitted script.

export interface Option {
  readonly flag: string;
  /**
   * The name of the option's value, such as FILE, which tells set_option how to validate it. Empty if it takes none.
   */
  readonly value: string;
  readonly description: string;
}

/** `usage` is the flag, and the name of its value if it takes one. */
export function option(usage: string, description: string): Option {
  const [flag = '', value = ''] = usage.split(' ');
  return { flag, value, description };
}

/** Returns the lines of a script's header, which --help prints. */
export function formatOptions(options: readonly Option[]): string {
  return options
    .map(({ flag, value, description }) => `#   ${flag}${value && ` ${value}`}   ${description}`)
    .join('\n');
}

/** Returns the table OPTION_SYNTAX, which parse_options reads. */
export function getOptionSyntax(options: readonly Option[]): ReadonlyMap<string, string> {
  return new Map(options.map(({ flag, value }) => [flag, value]));
}
