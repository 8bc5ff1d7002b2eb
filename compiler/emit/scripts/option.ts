// A command-line option of an emitted script.

export interface Option {
  readonly flag: string;
  /**
   * The placeholder for the option's value, such as FILE, or empty if it takes no value. The placeholder also tells
   * set_option how to validate the value.
   */
  readonly value: string;
  readonly description: string;
}

/** Declares a command-line option. `usage` is the flag with any placeholder for its value, such as `--from FILE`. */
export function option(usage: string, description: string): Option {
  const [flag = '', value = ''] = usage.split(' ');
  return { flag, value, description };
}

/** Formats the options as comment lines for a script's header, which --help prints. */
export function formatOptions(options: readonly Option[]): string {
  return options
    .map(({ flag, value, description }) => `#   ${flag}${value && ` ${value}`}   ${description}`)
    .join('\n');
}

/**
 * Maps each flag to the placeholder for its value. This becomes the bash array OPTION_SYNTAX, which parse_options
 * reads.
 */
export function getOptionSyntax(options: readonly Option[]): ReadonlyMap<string, string> {
  return new Map(options.map(({ flag, value }) => [flag, value]));
}
