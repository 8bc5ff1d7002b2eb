// Checks that a shared function is identical in every script of a bundle, because reviewers read only one copy of it.

import {
  extractFunctions,
  getTextBeforeSharedFunctions,
  runtimeName,
  splitScript,
} from '../emit/parts.ts';
import { sha256 } from '../io/sha256.ts';
import { getScriptRole } from '../plan/jobs.ts';

/** A group of scripts that have identical functions and an identical runtime. */
interface Variant {
  /** The whole text of the group's first script. */
  readonly script: string;
  readonly paths: string[];
}

/**
 * Groups a bundle's scripts by the text of their shared functions and runtime. Thousands of scripts form only a few
 * dozen groups.
 */
export type SharedCodeIndex = Map<string, Variant>;

/** Adds a script to the group of scripts that have the same shared functions and runtime. */
export function indexSharedCode(index: SharedCodeIndex, path: string, script: string): void {
  const code = script.slice(getTextBeforeSharedFunctions(script).length);
  const variant = index.get(code) ?? { script, paths: [] };
  index.set(code, variant);
  variant.paths.push(path);
}

/**
 * Reports each shared function whose copies differ between scripts. The most common version is taken to be the right
 * one.
 */
export function findDifferingCopies(index: SharedCodeIndex) {
  const versionsByName = new Map<string, Map<string, readonly string[]>>();
  for (const [code, variant] of index) {
    for (const { name, text } of listSharedFunctions(code, variant)) {
      const versions = versionsByName.get(name) ?? new Map<string, readonly string[]>();
      versionsByName.set(
        name,
        versions.set(text, [...(versions.get(text) ?? []), ...variant.paths]),
      );
    }
  }
  return [...versionsByName].flatMap(([name, versions]) => {
    const [[usual, carriers] = ['', []], ...others] = [...versions].sort(
      ([, a], [, b]) => b.length - a.length,
    );
    return others.map(([text, [path = '']]) => ({
      path,
      what: `${path}: ${name} is sha256:${sha256(text)}, in ${carriers.length} other script(s) sha256:${sha256(usual)}`,
    }));
  });
}

/** Returns the name and text of each shared function in a group of scripts. The runtime counts as one function. */
function listSharedFunctions(code: string, { script, paths: [path = ''] }: Variant) {
  const { functions, runtime } = splitScript(script);
  // A script without a runtime, such as recover.sh, also has functions of its own, which must not be compared.
  // So read the functions from `code`, which is only the shared part of the script.
  if (runtime === '') return extractFunctions(code).functions;
  const name = getScriptRole(path) === 'check' ? `${runtimeName} of the check` : runtimeName;
  return [...functions, { name, text: runtime }];
}
