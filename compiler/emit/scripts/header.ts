// Parses the comment at the top of a script template. That comment is the only place where a script's options are
// declared.

/** `#   --flag VALUE   description`, where VALUE is optional. */
const optionLine = /^# {3}(--[a-z-]+)(?: (\S+))? {2}/u;

function getHeaderLines(text: string): readonly string[] {
  return text.slice(0, text.indexOf('\n\n')).split('\n');
}

export function getOptionLines(text: string): readonly string[] {
  return getHeaderLines(text).filter((line) => optionLine.test(line));
}

/** Each flag with the placeholder of its value, which is empty if it takes none. */
export function getOptionSyntax(text: string): ReadonlyMap<string, string> {
  return new Map(
    getOptionLines(text).map((line) => {
      const [, flag = '', placeholder = ''] = optionLine.exec(line) ?? [];
      return [flag, placeholder];
    }),
  );
}

/** Splits a rendered file of `templates/scripts/` into the parts of its header and its main section. */
export function splitTemplate(text: string) {
  const [title = '', , ...rest] = getHeaderLines(text);
  const about = rest.filter((line) => !optionLine.test(line));
  return {
    title: title.slice('# '.length),
    about: about.at(-1) === '#' ? about.slice(0, -1) : about,
    irreversible: /^# Cannot be undone: (.*)$/mu.exec(about.join('\n'))?.[1] ?? '',
    optionLines: getOptionLines(text),
    main: text.slice(text.indexOf('\n\n')).trim(),
  };
}
