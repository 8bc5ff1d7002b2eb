// Rules for every emitted script, checked on its syntax tree.

import { readdirSync, readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { readCalls, unquote } from '../../compiler/bash/calls.ts';
import { readChangeList } from '../../compiler/emit/changes/list.ts';
import { createScriptEmitter } from '../../compiler/emit/scripts/script.ts';
import { loadTemplates } from '../../compiler/emit/templates.ts';
import { parseInventory } from '../../compiler/inventory/parse.ts';
import { buildPlan } from '../../compiler/plan/build.ts';
import { findChanges, findUnlistedCommands, unwrap } from './changes.ts';

const generated = new URL('../../generated/', import.meta.url);

/** One script of each role. */
function emitExample(example: string) {
  const text = readFileSync(new URL(`${example}/inventory.json`, generated), 'utf8');
  const parsed = parseInventory(text, example);
  if (!parsed.ok) throw new Error(`${example} is not valid`);
  const plan = buildPlan(parsed.inventory);
  const samples = new Map(plan.scripts.map((script) => [script.role, script]));
  return [...samples.values()]
    .map(createScriptEmitter(plan, loadTemplates()).emit)
    .map(({ text }) => text);
}

const texts = readdirSync(generated, { withFileTypes: true })
  .filter((entry) => entry.isDirectory())
  .flatMap(({ name }) => emitExample(name));
const scripts = texts.map(readCalls);

/** Every distinct command, as `FUNCTION: COMMAND ARGUMENT...`. */
const commands = unique(
  scripts.flatMap((functions) =>
    [...functions].flatMap(([caller, calls]) =>
      calls.map(({ words }) => `${caller}: ${unwrap(words.map(unquote)).join(' ')}`),
    ),
  ),
);

function unique(lines: readonly string[]): readonly string[] {
  return [...new Set(lines)];
}

function commandsMatching(pattern: RegExp): readonly string[] {
  return commands.filter((command) => pattern.test(command));
}

test('a dry run changes nothing, not even through run', () => {
  expect(unique(scripts.flatMap((script) => findChanges(script, 'dry run')))).toEqual([]);
});

test('every change goes through run, so that it is logged', () => {
  expect(unique(scripts.flatMap((script) => findChanges(script, 'apply')))).toEqual([]);
});

test('both rules find a change in a nested function, a probe and a redirection', () => {
  const script = readCalls(`
    preflight() { wait_for 1 x y probe; }
    apply() { step title act; }
    wait_for() { :; }
    step() { :; }
    probe() { run touch a; }
    act() { with_timeout 3 docker kill b; echo >c; run rm d; }`);
  expect(findChanges(script, 'dry run')).toEqual(['probe: touch a']);
  expect(findChanges(script, 'apply')).toEqual(['act: docker kill b', 'act: > c']);
});

test('every command that changes Docker, etcd or systemd has a "# Change:" comment on its way', () => {
  const unlisted = scripts.flatMap((script, index) =>
    findUnlistedCommands(script, readChangeList(texts[index] ?? '') ?? []),
  );
  expect(unique(unlisted)).toEqual([]);
});

test('no unreviewed text is executed, no secret is an argument, and no process is killed by name', () => {
  expect(commandsMatching(/^\w*: (eval|source|\.|pkill|killall) /u)).toEqual([]);
  expect(
    commandsMatching(/ (--password|--token)[ =]|: (etcdctl|curl|\w+_request).* --user\b/u),
  ).toEqual([]);
});

test('an empty variable cannot redirect a recursive removal', () => {
  const removals = commandsMatching(/^\w*: rm -[a-z]*r/u);
  const safe = /: rm -rf --( \S*\$\{\w+:\?\}\S*| \S+\.service)+$/u;
  expect(removals.length).toBeGreaterThan(0);
  expect(removals.filter((removal) => !safe.test(removal))).toEqual([]);
});

test('etcdctl always has time to log in, because a busy host is not a dead one', () => {
  const calls = texts.flatMap((text) => text.match(/timeout \S+ '?etcdctl'? .*/gu) ?? []);
  expect(calls.length).toBeGreaterThan(0);
  expect(calls.filter((call) => !call.includes('--dial-timeout'))).toEqual([]);
});

test("every wait of 10 s or more takes its limit from the inventory's deadlines", () => {
  expect(commandsMatching(/: (wait_for|poll_until) \$\{DEADLINE_/u).length).toBeGreaterThan(0);
  expect(commandsMatching(/: (wait_for|poll_until) \d\d/u)).toEqual([]);
});

test('predicates and probes report a result, and never exit', () => {
  expect(commandsMatching(/^(is|has|probe)_\w+: (die|exit|require_\w+)\b/u)).toEqual([]);
});

test('a line has at most 120 columns, not counting messages and inventory values', () => {
  const omitText = (quoted: string) => (/^'| /u.test(quoted) ? "''" : quoted);
  const long = unique(texts.flatMap((text) => text.split('\n'))).filter(
    (line) =>
      !/^#|^ *# (Change|Irreversible): |^ {2}'\w+\||^declare IRREVERSIBLE=/u.test(line) &&
      line.replace(/'[^']*'|"[^"]*"/gu, omitText).length > 120,
  );
  expect(long).toEqual([]);
});
