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
   * Whether the current function is the script's `apply`. A dry run executes `apply`, and so can print the values of
   * its variables.
   */
  readonly isApply: boolean;
}

/**
 * The bash arrays that the list of changes never expands. Otherwise, adding one client host would alter that list in
 * every script.
 */
const unbounded = new Set(['HOSTS', 'CLIENTS']);

/** Matches a variable in a comment: `$@`, `$*`, `${name}` or `${TABLE[key]}`. The key is a variable or `$@`. */
const reference = /\$([@*])|\$\{(\w+)(?:\[(\w+|\$@)\])?\}/gu;

/**
 * Substitutes the known values into the text of a `# Change:` comment. Returns undefined if a value is empty, because
 * the change then belongs to a setting that is not used.
 */
export function expandText(text: string, scope: Scope): string | undefined {
  let isEmpty = false;
  const expanded = text.replace(reference, (_, special?: string, name = '', key?: string) => {
    if (special === '*') return lookUpVariable('@', scope)?.join(' ') ?? '...';
    const value =
      key === undefined
        ? lookUpVariable(special ?? name, scope)
        : lookUpArrayEntries(name, lookUpVariable(key.replace('$', ''), scope), scope);
    if (value === undefined) return `<${name.replace(/_OF$/u, '').toLowerCase() || 'arguments'}>`;
    isEmpty ||= value.join('') === '';
    return formatValue(value);
  });
  return isEmpty ? undefined : expanded.trimEnd();
}

function formatValue(value: readonly string[]): string {
  return value.length === 1 ? value.join('') : `{${value.join(',')}}`;
}

/** Returns the strings that a bash word expands to, or undefined if they are known only at run time. */
export function evaluateWord({ parts, value }: Word, scope: Scope): Value {
  return parts === undefined ? [value] : evaluateParts(parts, scope);
}

function evaluateParts(parts: readonly WordPart[], scope: Scope): Value {
  if (parts.length === 1) return evaluatePart(parts[0] as WordPart, scope);
  const texts = parts.map((part) => {
    const value = evaluatePart(part, scope);
    if (value !== undefined) return formatValue(value);
    return part.type === 'ParameterExpansion' ? `<${part.parameter.toLowerCase()}>` : '<value>';
  });
  return [texts.join('')];
}

function evaluatePart(part: WordPart, scope: Scope): Value {
  switch (part.type) {
    case 'Literal':
    case 'SingleQuoted':
      return [part.value];
    case 'DoubleQuoted':
      return evaluateParts(part.parts, scope);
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
    return 'size' in constant || unbounded.has(name) ? undefined : constant;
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
