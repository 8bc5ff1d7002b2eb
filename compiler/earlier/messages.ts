// Extracts the facts for a post-mortem from the messages of one script run, in a log of plan 0.7.0 or earlier.

import type { Finding } from '../record/entry.ts';

export interface Message {
  readonly time: string;
  readonly text: string;
}

type Timed = Finding & { readonly time: string };

export function extractFactsFromMessages(messages: readonly Message[]): readonly Timed[] {
  return [
    ...messages.flatMap(({ time, text }) =>
      extractMessageFacts(text).map((each) => ({ ...each, time })),
    ),
    ...findApiReturn(messages),
    ...listRepairs(messages),
    ...parseDatabaseStatusTable(messages),
  ];
}

export function extractMessageFacts(text: string): readonly Finding[] {
  const match = (pattern: RegExp) => pattern.exec(text)?.slice(1);
  const [decisions] = match(/^Decisions: (.*)/u) ?? [];
  if (decisions !== undefined) {
    const pairs = [...decisions.matchAll(/(\S+)=(\S+)/gu)].map(([, host, decision]) => [
      host,
      decision,
    ]);
    return [{ kind: 'decisions', decisionByHost: Object.fromEntries(pairs) }];
  }
  const [instance, node] = match(/^(\S+) is now the primary of (\S+)$/u) ?? [];
  if (instance && node) return [{ kind: 'promotion', instance, node }];
  const [chosen, instanceHost] = match(/^Promoting (\S+) on ([^\s:]+)/u) ?? [];
  if (chosen && instanceHost) return [{ kind: 'candidate', instance: chosen, instanceHost }];
  if (/^\d+ of \d+ servers? (?:is a|are) voting members?;/u.test(text))
    return [{ kind: 'tolerance', text }];
  const [undone] = match(/^Restored (the rows of database .*)/u) ?? [];
  if (undone) return [{ kind: 'repair', text: `Undid a repair: restored ${undone}` }];
  return parseRemovalMessage(match);
}

/**
 * Recognizes the messages about dropping nodes and databases. A step's title announces what will be dropped. Only newer
 * scripts also log a "Dropped:" line afterwards.
 */
function parseRemovalMessage(
  match: (pattern: RegExp) => readonly string[] | undefined,
): readonly Finding[] {
  const [dropped] = match(/^Dropped: (.*)/u) ?? [];
  if (dropped !== undefined) {
    return dropped.split('; ').flatMap((item) => {
      const [, node, deleted] = /^(?:(\S+:\S+) on |database (\S+)$)/u.exec(item) ?? [];
      const target = node ?? deleted;
      return target === undefined ? [] : { kind: 'dropped', target };
    });
  }
  const [deleted] = match(/^== [\d.]+ Delete database ([^\s,]+)/u) ?? [];
  if (deleted) return [{ kind: 'removal', database: deleted, targets: [deleted] }];
  const [rebuilt, owner] = match(/^== [\d.]+ Drop (\S+) of database (\S+)$/u) ?? [];
  if (rebuilt && owner)
    return [{ kind: 'removal', database: owner, targets: [`${owner}:${rebuilt}`] }];
  const [database, nodes] =
    match(/^== [\d.]+ Remove .* from database ([^\s,]+)(?:, dropping (.*))?$/u) ?? [];
  if (database === undefined) return [];
  const targets = nodes?.split(', ').map((name) => `${database}:${name}`) ?? [];
  return [{ kind: 'removal', database, targets }];
}

/** Finds when the API came back. Phase 4 logs a new step as soon as the API answers, so that step gives the time. */
function findApiReturn(messages: readonly Message[]): readonly Timed[] {
  const steps = messages.filter(({ text }) => text.startsWith('== '));
  const waiting = steps.findIndex(({ text }) => /^== 4\.[12]\b.*\bAPI\b/u.test(text));
  const next = waiting < 0 ? undefined : steps[waiting + 1];
  return next === undefined ? [] : [{ kind: 'api', time: next.time }];
}

/** Lists the repairs of rows. Older scripts name the repaired tables only earlier in the log, in the repair plan. */
function listRepairs(messages: readonly Message[]): readonly Timed[] {
  return messages.flatMap(({ time, text }, index) => {
    const [, database] = /^Repaired the rows of database (\S+) on /u.exec(text) ?? [];
    if (database === undefined) return [];
    const prefix = `Repaired tables of database ${database}: `;
    const logged = messages.slice(index).find((each) => each.text.startsWith(prefix));
    const tables =
      logged === undefined
        ? describeTablesInRepairPlan(messages.slice(0, index), database)
        : `Tables: ${logged.text.slice(prefix.length)}`;
    return { kind: 'repair', time, text: `${text}. ${tables}` };
  });
}

function describeTablesInRepairPlan(earlier: readonly Message[], database: string): string {
  const texts = earlier.map(({ text }) => text);
  const start = texts.lastIndexOf(`Repair plan for database ${database}:`);
  const rest = start < 0 ? [] : texts.slice(start + 1);
  const end = rest.findIndex((text) => !text.startsWith(' '));
  const tables = (end < 0 ? rest : rest.slice(0, end)).flatMap((text) => {
    const [, node, table] = /^ {2}(\S+) {2,}(\S.*?)(?: {2,}\d+){3} /u.exec(text) ?? [];
    return table === undefined ? [] : `${table} on ${node}`;
  });
  return tables.length === 0
    ? 'The log does not name the tables'
    : `Tables in its plan: ${tables.join(', ')}`;
}

/**
 * Parses the logged table that gives each database's status. Each row is split at the column positions of the heading,
 * because a status such as AT RISK contains a space.
 */
function parseDatabaseStatusTable(messages: readonly Message[]): readonly Timed[] {
  return messages.flatMap(({ time, text: heading }, index) => {
    if (!/^DATABASE +STATUS /u.test(heading)) return [];
    const [statusAt, workAt] = [heading.indexOf('STATUS'), heading.indexOf('LEFT TO DO')];
    const rows: { database: string; status: string; work: string[] }[] = [];
    for (const { text } of messages.slice(index + 1)) {
      const database = text.slice(0, statusAt);
      if (!/^\S* {2,}$/u.test(database)) break;
      const [status = ''] = text.slice(statusAt).split('  ');
      if (status !== '') rows.push({ database: database.trim(), status, work: [] });
      const work = workAt < 0 ? 'nothing' : text.slice(workAt);
      if (work !== 'nothing') rows.at(-1)?.work.push(work);
    }
    return rows.map((row) => ({ kind: 'database' as const, time, ...row }));
  });
}
