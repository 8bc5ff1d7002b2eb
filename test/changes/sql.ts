// Tells SQL that writes from a query, and matches it with a `# Change: psql ...` comment.

const writingStatement =
  /\b(?:ALTER|CALL|CHECKPOINT|COPY|CREATE|DELETE|DROP|GRANT|INSERT|MERGE|REFRESH|REVOKE|TRUNCATE|UPDATE|VACUUM)\b/u;

const writingFunctions = [
  /\b(?:nextval|setval|pg_switch_wal|pg_promote|pg_logical_emit_message|pg_(?:terminate|cancel)_backend)\(/u,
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
    ? argv.at(-1)
    : undefined;
}

/** `psql SELECT f(...)` matches SQL that calls f, and `psql A ... B` SQL that contains A and B. */
export function isDeclaredSql(command: string, sql: string): boolean {
  const [, declared] = /^psql (?:SELECT )?([^(]*)/u.exec(command) ?? [];
  return declared?.split('...').every((part) => sql.includes(part.trim())) ?? false;
}
