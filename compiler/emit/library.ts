// Loads the library of bash functions from `templates/functions/`. Each folder there is a module.

import { readdirSync, readFileSync } from 'node:fs';
import { packageRoot } from '../package/root.ts';
import { memoize } from '../text/memoize.ts';
import { addFileHeading, compareFilesBashFirst, formatModuleHeading } from './headings.ts';

const orchestrators = ['swarm', 'systemd'] as const;
type Orchestrator = (typeof orchestrators)[number];

export interface LibraryModule {
  /**
   * The folder's name, such as `12-promotion`. Its functions may call only functions in the same folder or in a
   * lower-numbered one.
   */
  readonly folder: string;
  /** The folder's bash code for each orchestrator: a heading, the functions, and wrappers for the jq and SQL files. */
  readonly bash: Readonly<Record<Orchestrator, string>>;
}

const root = new URL('templates/functions/', packageRoot);
const read = memoize((path) => readFileSync(new URL(path, root), 'utf8'));

/** Loads the bash code of each folder of templates/functions/, in the order of the folders' numbers. */
export function loadLibraryModules(): readonly LibraryModule[] {
  return readdirSync(root)
    .sort()
    .map((folder) => {
      const heading = loadHeading(Number.parseInt(folder, 10), folder);
      const join = (orchestrator: Orchestrator) =>
        [heading, ...loadFilesAsBash(folder, listFiles(folder), orchestrator)].join('\n');
      return { folder, bash: { swarm: join('swarm'), systemd: join('systemd') } };
    });
}

/**
 * Returns the bash functions that only triage.sh and watch.sh use, under a heading. The headings in a script are
 * numbered, and this one gets `number`.
 */
export function loadMonitoringFunctions(number: number): string {
  const paths = ['triage', 'watch']
    .flatMap((folder) => listFiles(`../${folder}`).map((name) => `${folder}/${name}`))
    .filter((path) => path.endsWith('.sh'));
  // These files are the same for both orchestrators, so it does not matter which one is passed.
  return [loadHeading(number, '../triage'), ...loadFilesAsBash('..', paths, 'swarm')].join('\n');
}

function listFiles(folder: string): readonly string[] {
  return readdirSync(new URL(folder, root), { recursive: true, encoding: 'utf8' })
    .map((path) => path.replaceAll('\\', '/'))
    .sort(compareFilesBashFirst);
}

const listFilesOnce = memoize(listFiles);

/**
 * Builds the heading of a library folder from the title and first paragraph of its README. The rest of the README is
 * only for maintainers.
 */
function loadHeading(number: number, folder: string): string {
  const [title = '', introduction = ''] = read(`${folder}/README.md`).split('\n\n');
  return formatModuleHeading(number, title.replace(/^# /u, ''), introduction.trim());
}

function loadFilesAsBash(folder: string, paths: readonly string[], orchestrator: Orchestrator) {
  return paths.flatMap((path) => {
    const convert = converters[path.slice(path.lastIndexOf('.'))];
    if (convert === undefined || !isUsedOn(orchestrator, path)) return [];
    return addFileHeading(path, convert(`${folder}/${path}`, orchestrator));
  });
}

/**
 * Whether an orchestrator uses this file. A file in a folder named `swarm` or `systemd` is used only on that
 * orchestrator.
 */
function isUsedOn(orchestrator: Orchestrator, path: string): boolean {
  return orchestrators.every((each) => each === orchestrator || !path.includes(`${each}/`));
}

const converters: Readonly<Record<string, (path: string, orchestrator: Orchestrator) => string>> = {
  '.sh': (path) => read(path),
  '.jq': (path, orchestrator) => {
    const { name, comment, code } = splitCommentFromCode(path, '#');
    const program = inlineJqIncludes(code, orchestrator).replaceAll("'", "'\\''");
    return `${comment}jq_${name}() {\n  jq '\n${indent(program)}' "$@"\n}\n`;
  },
  '.sql': (path) => {
    const { name, comment, code } = splitCommentFromCode(path, '--');
    // The bash function query_with_timeout makes a session read-only unless it finds this mark.
    const mark = /^# Writes: /mu.test(comment) ? '/* writes */\n' : '';
    const text = `${indent(mark + code)}\nSQL`;
    // SQL without parameters becomes a bash variable instead of a function, because reading a variable starts no
    // process and cannot fail.
    return /:'\w+'/u.test(code)
      ? `${comment}sql_${name}() {\n  substitute_sql_parameters "$@" <<'SQL'\n${text}\n}\n`
      : `${comment}IFS= read -rd '' SQL_${name.toUpperCase()} <<'SQL' || true\n${text}\n`;
  },
};

/**
 * Splits a jq or SQL file into its leading comment and its code. The comment goes above the generated bash definition.
 */
function splitCommentFromCode(path: string, marker: string) {
  const lines = read(path).trimEnd().split('\n');
  const start = lines.findIndex((line) => !line.startsWith(marker));
  return {
    name: path.replace(/^.*\/|\.\w+$/gu, '').replaceAll('-', '_'),
    comment: lines
      .slice(0, start)
      .map((line) => `#${line.slice(marker.length)}\n`)
      .join(''),
    code: lines.slice(start).join('\n').trim(),
  };
}

/** Returns the text of NAME.jq, with the files that it includes. It must be the same on both orchestrators. */
export function loadJqProgram(name: string): string {
  return inlineJqIncludes(`include "${name}";\n`, 'swarm');
}

/** Replaces each `include "NAME";` with the contents of NAME.jq, from any folder. Each file is inlined only once. */
function inlineJqIncludes(
  code: string,
  orchestrator: Orchestrator,
  inlined = new Set<string>(),
): string {
  return code.replace(/^include "([\w-]+)";\n/gmu, (_, name: string) => {
    if (inlined.has(name)) return '';
    inlined.add(name);
    return inlineJqIncludes(read(findJqInclude(name, orchestrator)), orchestrator, inlined);
  });
}

function findJqInclude(name: string, orchestrator: Orchestrator): string {
  const path = listFilesOnce('.').find(
    (each) => each.endsWith(`/${name}.jq`) && isUsedOn(orchestrator, each),
  );
  if (path === undefined) throw new Error(`no folder of the library has the jq module ${name}`);
  return path;
}

const indent = (code: string) => code.replace(/^(?=.)/gmu, '    ');
