// Evaluates bash words at compile time, as far as their values are known, so that the list of changes can show real
// host names and paths.

import type { Word, WordPart } from 'unbash';

/** The values at the top of a script. Each is a string, an array or an associative array. */
export type Constants = Readonly<
  Record<string, string | readonly string[] | ReadonlyMap<string, string>>
>;

/** All the strings that a word can expand to, or undefined if its value is known only at run time. */
export type Value = readonly string[] | undefined;

/** The constants, arguments and local variables that are visible in one call of a function. */
export interface Scope {
  readonly constants: Constants;
  readonly parameters: readonly Value[];
  readonly variables: Map<string, Value>;
  /**
   * Whether the current function is the script's bash function `apply`. A dry run executes that function too, and so
   * can print the real values of its variables.
   */
  readonly isApply: boolean;
}

/**
 * The bash arrays that can hold any number of hosts. Each script's header lists the changes that the script can make,
 * and shows a placeholder for these arrays. Otherwise, adding one client host would alter every script's header.
 */
const arraysShownAsPlaceholder = new Set(['HOSTS', 'CLIENTS']);

/** Matches a variable in a comment: `$@`, `$*`, `${name}` or `${TABLE[key]}`. The key is a variable or `$@`. */
const reference = /\$([@*])|\$\{(\w+)(?:\[(\w+|\$@)\])?\}/gu;

/**
 * Substitutes the known values into the text of a `# Change:` comment. Returns undefined if any value is empty. An
 * empty value means that a setting is unused, so the change that depends on it never happens.
 */
export function expandVariablesInComment(text: string, scope: Scope): string | undefined {
  let isEmpty = false;
  const expanded = text.replace(reference, (_, special?: string, name = '', key?: string) => {
    if (special === '*') return lookUpVariable('@', scope)?.join(' ') ?? '...';
    const value =
      key === undefined
        ? lookUpVariable(special ?? name, scope)
        : lookUpArrayEntries(name, lookUpVariable(key.replace('$', ''), scope), scope);
    if (value === undefined) return `<${name.replace(/_OF$/u, '').toLowerCase() || 'arguments'}>`;
    isEmpty ||= value.join('') === '';
    return formatAsBraceExpansion(value);
  });
  return isEmpty ? undefined : expanded.trimEnd();
}

function formatAsBraceExpansion(value: readonly string[]): string {
  return value.length === 1 ? value.join('') : `{${value.join(',')}}`;
}

/** Returns the strings that a bash word expands to, or undefined if they are known only at run time. */
export function evaluateWord({ parts, value }: Word, scope: Scope): Value {
  return parts === undefined ? [value] : evaluateWordParts(parts, scope);
}

function evaluateWordParts(parts: readonly WordPart[], scope: Scope): Value {
  if (parts.length === 1) return evaluateWordPart(parts[0] as WordPart, scope);
  const texts = parts.map((part) => {
    const value = evaluateWordPart(part, scope);
    if (value !== undefined) return formatAsBraceExpansion(value);
    return part.type === 'ParameterExpansion' ? `<${part.parameter.toLowerCase()}>` : '<value>';
  });
  return [texts.join('')];
}

function evaluateWordPart(part: WordPart, scope: Scope): Value {
  switch (part.type) {
    case 'Literal':
    case 'SingleQuoted':
      return [part.value];
    case 'DoubleQuoted':
      return evaluateWordParts(part.parts, scope);
    case 'SimpleExpansion':
      return lookUpVariable(part.text.slice('$'.length), scope);
    case 'ParameterExpansion':
      if (part.operation !== undefined || part.prefix !== undefined) return undefined;
      if (part.index === undefined) return lookUpVariable(part.parameter, scope);
      if (part.index.text === '*' && part.parameter in scope.constants) {
        const items = lookUpVariable(part.parameter, scope);
        return items && [items.join(' ')];
      }
      if (part.index.text !== '@') {
        return lookUpArrayEntries(part.parameter, evaluateWord(part.index, scope), scope);
      }
      return part.parameter in scope.constants ? lookUpVariable(part.parameter, scope) : undefined;
    default:
      return undefined;
  }
}

function lookUpVariable(name: string, { constants, parameters, variables, isApply }: Scope): Value {
  if (name === '@') {
    return parameters.every((value) => value !== undefined) ? parameters.flat() : undefined;
  }
  if (/^\d$/u.test(name)) return parameters[Number(name) - 1];
  const constant = constants[name];
  if (typeof constant === 'string') return [constant];
  if (constant !== undefined) {
    return 'size' in constant || arraysShownAsPlaceholder.has(name) ? undefined : constant;
  }
  const isVisibleInDryRun = isApply || /^[A-Z_]+$/u.test(name);
  return variables.get(name) ?? (isVisibleInDryRun ? [`$${name}`] : undefined);
}

/** Returns the values that the constant associative array `name` has for these keys. */
function lookUpArrayEntries(name: string, keys: Value, { constants }: Scope): Value {
  const table = constants[name];
  if (typeof table !== 'object' || !('size' in table)) return undefined;
  return keys?.map((key) => table.get(key) ?? `\${${name}[${key}]}`);
}
