// Names and escapes invisible and lookalike characters.

const names: Readonly<Record<number, string>> = {
  0: 'NUL',
  9: 'tab',
  10: 'line feed',
  13: 'carriage return',
  27: 'escape',
  160: 'non-breaking space',
  171: 'angle quotation mark',
  173: 'soft hyphen',
  180: 'acute accent',
  187: 'angle quotation mark',
  8203: 'zero-width space',
  8204: 'zero-width non-joiner',
  8205: 'zero-width joiner',
  8208: 'non-ASCII hyphen',
  8209: 'non-breaking hyphen',
  8210: 'figure dash',
  8211: 'en dash',
  8212: 'em dash',
  8216: 'typographic single quote',
  8217: 'typographic single quote',
  8218: 'typographic single quote',
  8220: 'typographic quote',
  8221: 'typographic quote',
  8222: 'typographic quote',
  8223: 'typographic quote',
  8230: 'ellipsis',
  8232: 'line separator',
  8233: 'paragraph separator',
  8239: 'narrow non-breaking space',
  8288: 'word joiner',
  10240: 'braille blank',
  8722: 'non-ASCII minus sign',
  12288: 'ideographic space',
  65279: 'byte order mark',
  65533: 'replacement character, a sign of the wrong encoding',
};

/** Lookalike characters and their ASCII equivalents. */
const meant: readonly (readonly [RegExp, string])[] = [
  [/[\u00ab\u00bb\u201c-\u201f]/u, '"'],
  [/[\u00b4\u2018-\u201b]/u, "'"],
  [/[\u2010-\u2015\u2212]/u, '-'],
  [/\p{Zs}/u, ' '],
  [/\u2026/u, '...'],
];

/** Names a character in words, such as `a non-breaking space (U+00A0)`. */
export function describeCharacter(character: string): string {
  const code = character.codePointAt(0) ?? 0;
  const number = `U+${code.toString(16).toUpperCase().padStart(4, '0')}`;
  const name = names[code] ?? classifyCharacter(character);
  const article = /^[aeiou]/u.test(name) ? 'an' : 'a';
  const glyph = hidden.test(character) ? '' : ` ${character}`;
  return `${article} ${name}${glyph} (${number})`;
}

/**
 * Returns the ASCII text that a lookalike character, such as a typographic quote, probably stands for. Returns null if
 * there is no such text.
 */
export function toAsciiLookalike(character: string): string | null {
  const [, found] = meant.find(([pattern]) => pattern.test(character)) ?? [];
  if (found !== undefined) return found;
  // Unicode normalization maps full-width letters and similar variants to ASCII.
  const folded = character.normalize('NFKC');
  return folded !== character && /^[!-~]+$/u.test(folded) ? folded : null;
}

/** Finds the first invisible character, or else the first non-ASCII one. */
export function findUnusualCharacter(text: string): string | null {
  return hidden.exec(text)?.[0] ?? /[^ -~]/u.exec(text)?.[0] ?? null;
}

// Matches every invisible character, and every kind of space except the ordinary one.
const hiddenSource =
  '(?! )[\\u2800\\p{Cc}\\p{Cf}\\p{Cs}\\p{Zs}\\p{Zl}\\p{Zp}\\p{Default_Ignorable_Code_Point}]';
const hidden = new RegExp(hiddenSource, 'u');
const everyHidden = new RegExp(hiddenSource, 'gu');

/**
 * Replaces invisible characters with escapes such as `\u{a0}`. This also keeps control sequences away from a terminal.
 */
export function escapeInvisible(text: string): string {
  return text.replace(everyHidden, (character) => {
    return `\\u{${(character.codePointAt(0) ?? 0).toString(16)}}`;
  });
}

/** Normalizes line endings, and escapes control characters and lone surrogates. */
export function escapeControls(text: string): string {
  return text.replace(/\r\n?/gu, '\n').replace(/[^\P{Cc}\t\n]|\p{Cs}/gu, escapeInvisible);
}

function classifyCharacter(character: string): string {
  if (/\p{Zs}/u.test(character)) return 'non-ASCII space';
  if (/\p{Cc}/u.test(character)) return 'control character';
  if (/\p{Cs}/u.test(character)) return 'lone surrogate';
  if (/[\u202a-\u202e\u2066-\u2069\u200e\u200f]/u.test(character)) return 'text direction mark';
  if (hidden.test(character)) return 'invisible character';
  return 'non-ASCII character';
}

/** Shortens long text, ending it with three dots. */
export function truncate(text: string, most = 300): string {
  return text.length > most ? `${text.slice(0, most - 3)}...` : text;
}

/** Compares strings by code unit, regardless of locale. */
export function compareText(a: string, b: string): number {
  if (a === b) return 0;
  return a < b ? -1 : 1;
}
