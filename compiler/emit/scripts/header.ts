/** Splits a rendered file of `templates/scripts/` into its title, the rest of its leading comment, and its code. */
export function splitTemplate(text: string) {
  const end = text.indexOf('\n\n');
  const [title = '', , ...about] = text.slice(0, end).split('\n');
  return { title: title.slice('# '.length), about, main: text.slice(end).trim() };
}
