// Compares the statements that a real Postgres has logged with the list of changes of the script that sent them.

import { appendFileSync, existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';
import { readChangeList } from '../../../compiler/emit/changes/list.ts';
import { listWrites, selectUndeclaredWrites } from '../../changes/sql.ts';
import { filesOf, lost } from '../../compiler/review/delivered.ts';

interface Nodes {
  readonly postgresDirectory: string;
  readonly run: (program: string, args: readonly string[]) => string;
}

/** Logs every statement from now on. Returns an assertion that a script, such as `repair`, lists all of their writes. */
export function logWrites({ postgresDirectory, run }: Nodes, ...instances: readonly string[]) {
  const getPath = (...names: readonly string[]) => join(postgresDirectory, ...names);
  for (const instance of instances) {
    const settings = "\nlog_statement = all\nlog_line_prefix = 'session %c: '\n";
    appendFileSync(getPath(instance, 'postgresql.conf'), settings);
    if (existsSync(getPath(instance, 'postmaster.pid'))) run('pg_ctl', ['-D', instance, 'reload']);
  }
  /** `expected` shows that the log was understood. */
  return (action: string, expected: readonly string[]): void => {
    const writes = instances
      .flatMap((instance) => readScriptStatements(readFileSync(getPath(`${instance}.log`), 'utf8')))
      .flatMap((statement) => listWrites(removeQuotedText(statement)));
    const script = filesOf(lost).find(({ path }) => path === `databases/${action}.sh`);
    const commands = (readChangeList(script?.text ?? '') ?? []).map(({ command }) => command);
    expect(selectUndeclaredWrites([...new Set(writes)], commands)).toEqual([]);
    expect(writes).toEqual(expect.arrayContaining([...expected]));
  };
}

/** Unlike a test's session, a script's begins with configure-session.sql, also where one node connects to another. */
function readScriptStatements(log: string): readonly string[] {
  const entries = [...log.matchAll(/^session (\S+): LOG: {2}statement: (.*(?:\n\t.*)*)/gmu)];
  const sessions = new Set(
    entries.flatMap(([, session, sql]) => (sql?.includes('SET ROLE NONE') ? [session] : [])),
  );
  return entries.flatMap(([, session, sql = '']) => (sessions.has(session) ? sql : []));
}

/** A string may be advice. SQL that is sent to another node in one appears in that node's log. */
function removeQuotedText(sql: string): string {
  return sql.replace(/--.*|'(?:[^']|'')*'/gu, (text) => (/^'\w*'$/u.test(text) ? text : ' '));
}
