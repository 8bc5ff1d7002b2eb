// Matches the programs that a script has started against the list of changes in its header.

import type { Change } from '../../compiler/emit/changes/list.ts';
import { isReadOnly } from '../conventions/changes.ts';
import { getSql, isDeclaredSql, isWritingSql } from './sql.ts';

/** A program and its arguments. */
export type Argv = readonly string[];

const fileCommands = /^(chmod|chown|chcon|cp|install|ln|mkdir|mv|rm|rmdir|tee|touch)$/u;
const ownPath = /^\/dev\/|(^|\/)plan-recovery(\/|$)/u;
const backupPath = /plan-recovery\/snapshots\/[^.]/u;

/** False for queries, and for what the header says that it leaves out: new directories, and working files. */
export function needsListing([program = '', ...args]: Argv): boolean {
  if (!fileCommands.test(program)) return !isQuery([program, ...args]);
  if (program === 'mkdir' || (program === 'install' && args.includes('-d'))) return false;
  const operands = getOperands(args);
  if (program === 'rm' && operands.some((path) => backupPath.test(path))) return true;
  const changed = /^(mv|rm|rmdir|tee|touch)$/u.test(program) ? operands : operands.slice(-1);
  return changed.some((path) => !ownPath.test(path));
}

function isQuery(argv: Argv): boolean {
  if (isWritingSql(getSql(argv) ?? '')) return false;
  const words = argv[0] === 'curl' ? argv : spell(argv)[0];
  const query = /^(psql|rclone backend) |^docker (exec .* psql |service logs )| (--)?version$/su;
  return isReadOnly(words) || query.test(words.join(' '));
}

function getOperands(args: Argv): Argv {
  if (args.includes('-t')) return args.slice(args.indexOf('-t') + 1).slice(0, 1);
  if (args.includes('--')) return args.slice(args.indexOf('--') + 1);
  return args.filter((arg) => !arg.startsWith('-'));
}

/** The ways in which a declaration may spell a call, the shortest first. */
export function spell([program = '', ...args]: Argv): readonly [Argv, ...Argv[]] {
  if (program === 'curl') {
    const method = args.find((_, index) => /^(-X|--request)$/u.test(args[index - 1] ?? ''));
    const implied = args.some((arg) => arg.startsWith('--data')) ? 'POST' : 'GET';
    return [[method ?? implied, args.findLast((arg) => /^https?:\/\//u.test(arg)) ?? '']];
  }
  const literal = [program, ...args.filter((_, index) => !isNoise(args, index))];
  if (!fileCommands.test(program)) return [literal];
  const operands = getOperands(args);
  const [source = '', target = ''] = [operands[0], operands.at(-1)];
  const isRename = program === 'mv' && !ownPath.test(source) && source !== `${target}.new`;
  if (isRename || program.startsWith('rm')) return [[program, ...operands]];
  if (program === 'mv')
    return [
      ['write', target],
      [program, ...operands],
    ];
  return program === 'chown' ? [literal] : [['write', target], literal];
}

/** Arguments that say how long to wait, and not what to do. */
function isNoise(args: Argv, index: number): boolean {
  const isTimeout = (arg = '') => /^--(dial|command)-timeout$/u.test(arg);
  return (
    /^--(detach)?$/u.test(args[index] ?? '') || isTimeout(args[index]) || isTimeout(args[index - 1])
  );
}

/** Returns a function that finds the listed changes that a call matches. */
export function createMatcher(changes: readonly Change[]): (argv: Argv) => readonly Change[] {
  const patterns = changes.map((change) => ({ change, pattern: toPattern(change.command) }));
  return (argv) => {
    const texts = spell(argv).map((words) => words.map((word) => `\0${word}`).join(''));
    const sql = getSql(argv) ?? '';
    const isWriting = isWritingSql(sql);
    return patterns
      .filter(({ change: { command }, pattern }) =>
        command.startsWith('psql ')
          ? isWriting && isDeclaredSql(command, sql)
          : texts.some((text) => pattern.test(text)),
      )
      .map(({ change }) => change);
  };
}

/** Each argument is preceded by NUL. A space in the command may also be one inside an argument. */
function toPattern(command: string): RegExp {
  const words = command.match(/(?:<[^<>]+>|[^ ])+/gu) ?? [];
  const parts = words.map((word) => {
    if (word === '...') return '.*';
    const isRepeatable = /<.+>|\{.*,.*\}/u.test(word);
    const notAnOption = /^[<$]/u.test(word) ? '(?!-)' : '';
    const value = notAnOption + convertWord(word);
    // A placeholder matches spaces itself, so repeating it after one would take exponential time.
    const separator = word.includes('<') ? '\\0+' : '[\\0 ]+';
    return `[\\0 ]+${value}${isRepeatable ? `(?:${separator}${value})*` : ''}`;
  });
  return new RegExp(`^${parts.join('')}$`, 'su');
}

function convertWord(word: string): string {
  const token = /\$RUN_DIR|\$\{[^}]+\}|\$\w+|<[^<>]+>|\.\.\.|\{([^{}]*,[^{}]*)\}|[^\w]/gu;
  return word.replace(token, (found, alternatives?: string) => {
    if (found === '$RUN_DIR') return 'plan-recovery/[^\\0/]+';
    if (found === '...' || (found.startsWith('<') && found !== word)) return '[^\\0]*';
    if (alternatives !== undefined)
      return `(?:${alternatives.split(',').map(convertWord).join('|')})`;
    return found.length > 2 || /^\$\w/u.test(found) ? '[^\\0]+' : RegExp.escape(found);
  });
}

/** A call as a declaration would spell it. */
export function describeCall(argv: Argv): string {
  const sql = getSql(argv);
  return sql === undefined ? spell(argv)[0].join(' ') : `psql ${sql.trim().replace(/\s+/gu, ' ')}`;
}

export function getScriptName(script: string): string {
  return /^# (\S+):/mu.exec(script)?.[1] ?? '';
}
