// Finds what a piece of SQL writes, and matches it with `# Change: psql ...` comments.

import { readLibraryFiles } from '../conventions/library.ts';

const verbs =
  'ALTER|CALL|CLUSTER|COMMENT|COPY|CREATE|DELETE|DROP|GRANT|INSERT|LOCK|MERGE|REASSIGN|REFRESH|REINDEX|REVOKE|TRUNCATE|UPDATE|VACUUM';

const writingStatement = new RegExp(String.raw`\b(?:CHECKPOINT|${verbs})\b`, 'u');

const writingFunctions = [
  /\b(?:nextval|setval|pg_switch_wal|pg_promote|pg_reload_conf|pg_logical_emit_message|pg_(?:terminate|cancel)_backend)\(/u,
  /\bpg_(?:(?:create|copy|drop)_\w+|replication_\w+_(?:advance|create|drop))\(/u,
  /\bspock\.(?:sync_event|replicate_ddl|(?:node|repset|sub)_(?!show|wait|info)\w+)\(/u,
];

/** It goes by the statements, and not by the file's `-- Writes:` comment, so that it can check that comment. */
export function isWritingSql(sql: string): boolean {
  const code = sql.replace(/--.*|'[^']*'/gu, '');
  return [writingStatement, ...writingFunctions].some((pattern) => pattern.test(code));
}

/** The SQL of a call that runs psql, directly or in a container. */
export function getSql(argv: readonly string[]): string | undefined {
  return argv.some((word) => /(?:^|\/)psql$/u.test(word)) && argv.at(-2) === '-c'
    ? argv.filter((_, index) => argv[index - 1] === '-c').join(';\n')
    : undefined;
}

/** `psql SELECT f(...)` matches SQL that calls f, and `psql A ... B` SQL that contains A and B. */
export function isDeclaredSql(command: string, sql: string): boolean {
  return expandBraces(command).some((each) => {
    const [, declared] = /^psql (?:SELECT )?([^(]*)/u.exec(each) ?? [];
    return declared?.split('...').every((part) => sql.includes(part.trim())) ?? false;
  });
}

function expandBraces(text: string): readonly string[] {
  const [braces, choices = ''] = /\{([^{}]*)\}/u.exec(text) ?? [];
  if (braces === undefined) return [text];
  return choices.split(',').flatMap((choice) => expandBraces(text.replace(braces, choice)));
}

/** Any function of Postgres or Spock counts as a write, unless it is known to change nothing beyond its session. */
const systemCall = /\b(?:pg_(?!temp\b)\w+|spock\.\w+|lo_\w+|nextval|setval)(?=\((?:'(\w+)')?)/gu;
const harmlessCalls = [
  /^pg_(?:get|is|ls|read|control|current|last|snapshot|xact|partition|size)_/u,
  /^pg_(?:(?:database|relation)_size|filenode_relation|relation_filenode|blocking_pids|options_to_table|sleep|stat_file|walfile_name)$/u,
  /^pg_(?:backend_pid|relation_filepath|stat_clear_snapshot|stat_get_activity|visible_in_snapshot)$/u,
  /^pg_replication_origin_(?:oid|progress|session_\w+|xact_setup)$/u,
  /^spock\.(?:get_\w+|repair_mode|spock_gen_slot_name|sub_show_status)$/u,
];

/** A verb, the keywords after it, and the first name or value. Strings count, because EXECUTE runs them. */
const statement = new RegExp(
  String.raw`(?<!(?:FOR|DO) )\b(${verbs})(?=(?:\s+([A-Z]+)\b)?(?:\s+[A-Z]+\b)*\s+([^A-Z\s][\w.]*)(.*))`,
  'gu',
);

const temporaryNames = new Set(
  readLibraryFiles('.sql').flatMap(({ text }) => text.match(/(?<=CREATE TEMP \w+ )\w+/gu) ?? []),
);

/**
 * Each write that outlasts its session, as the words that its declaration has to contain: a function, or a verb with
 * the kind of its object. An object of Spock's or of ours is named too.
 */
export function listWrites(sql: string): readonly string[] {
  const code = sql.replace(/(?<!\S)-- .*/gu, '');
  const calls = [...code.matchAll(systemCall)]
    .filter(([, argument = '']) => !temporaryNames.has(argument))
    .map(([name]) => name)
    .filter((name) => !harmlessCalls.some((pattern) => pattern.test(name)));
  const statements = [...code.matchAll(statement)].flatMap(
    ([, verb = '', kind = '', target = '', rest = '']) =>
      describeStatement(verb, kind, target, rest),
  );
  return [...new Set([...calls, ...statements, ...(code.match(/\bCHECKPOINT\b/u) ?? [])])];
}

function describeStatement(verb: string, kind: string, target: string, rest: string) {
  if (verb === 'COPY') return /\bPROGRAM\b/u.test(rest) ? 'COPY PROGRAM' : 'COPY';
  if (kind === 'TEMP' || target.startsWith('pg_temp.') || temporaryNames.has(target)) return [];
  // These two schemas are dropped again, so what happens in them needs no line of its own.
  const [scratchSchema] = /^plan_(?:comparison|sandbox)\b/u.exec(target) ?? [];
  if (scratchSchema !== undefined) return scratchSchema;
  const name = /^(?:spock\.|plan_)/u.test(target) ? target : '';
  return [verb, /^(?:ALTER|CREATE|DROP)$/u.test(verb) ? kind : '', name].filter(Boolean).join(' ');
}

/** The writes for which none of these commands has all the words. */
export function selectUndeclaredWrites(
  writes: readonly string[],
  commands: readonly string[],
): readonly string[] {
  const declared = commands
    .filter((command) => command.startsWith('psql '))
    .flatMap(expandBraces)
    .map((command) => new Set([...command.split(/\W+/u), ...command.split(/[^\w.]+/u)]));
  return writes.filter(
    (write) => !declared.some((words) => write.split(' ').every((word) => words.has(word))),
  );
}
