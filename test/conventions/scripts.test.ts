// Every emitted script: only a line with `run` changes something, no secret is an argument, and a colleague
// can read it.

import { readdirSync, readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { assessQuorum, listRecoveryCandidates } from '../../compiler/cluster/quorum.ts';
import { createScriptEmitter } from '../../compiler/emit/scripts/script.ts';
import { loadTemplates } from '../../compiler/emit/templates.ts';
import { parseInventory } from '../../compiler/inventory/parse.ts';
import { buildPlan } from '../../compiler/plan/build.ts';
import { type Call, readCalls } from './calls.ts';

const generated = new URL('../../generated/', import.meta.url);

/** The scripts of the first recovery host of an example, with the place of each in the recovery. */
function emitExample(example: string) {
  const text = readFileSync(new URL(`${example}/inventory.json`, generated), 'utf8');
  const parsed = parseInventory(text, example);
  if (!parsed.ok) throw new Error(`${example} is not valid`);
  const [choice] = listRecoveryCandidates(parsed.inventory);
  if (choice === undefined) throw new Error(`${example} has no recovery host`);
  const plan = buildPlan(parsed.inventory, assessQuorum(parsed.inventory), choice);
  const emit = createScriptEmitter(plan, loadTemplates());
  return plan.scripts.map((script) => ({ ...script, text: emit(script).text }));
}

const examples = readdirSync(generated, { withFileTypes: true })
  .filter((entry) => entry.isDirectory())
  .map(({ name }) => name);
const scripts = examples.flatMap((example) =>
  emitExample(example).map((script) => ({ ...script, path: `${example}/${script.path}` })),
);

/** External commands that change nothing, whatever their arguments. */
const readers = new Set(
  (
    'awk base64 cat compgen cut date df du find flock getent grep gzip head jq od openssl paste realpath sed ' +
    'sha256sum sleep sort stat tail tr uname wc ask'
  ).split(' '),
);
const builtins = new Set(
  (
    '[[ [ : break case cd continue declare echo exec exit export false for getopts if IFS= kill local ' +
    'mapfile printf read readonly return set shift shopt trap true type umask unset wait'
  ).split(' '),
);

/** Questions, by the words after the options of a command. */
const questions: Readonly<Record<string, RegExp>> = {
  docker: /^(info|ps|inspect|node (ls|inspect)|service (inspect|ps|ls)|volume inspect)\b/u,
  etcdctl: /^(version|get|member list|alarm list|endpoint)\b/u,
  etcdutl: /^(version|snapshot status)\b/u,
  etcd: /^--version$/u,
  ip: /^route get\b/u,
  curl: /^(?!.*(-X|--request|--data|-d|-T)\b)/u,
};

/** What the frame itself does, and why it is no change of a host. */
const allowed: Readonly<Record<string, RegExp>> = {
  main: /^mkdir/u, // plan-recovery/, with --apply, after all checks have passed
  ended: /^rm -rf -- "?\$\{words\}/u, // its files in memory
  docker: /^docker \$@/u, // each call is judged where it stands
  etcdctl: /^etcdctl /u,
  ask_etcd: /^\$\{get\[@\]\}/u, // a question over HTTP
  run: /^\$@ /u,
  await: /^\$\{@:4\}/u, // the probe is judged where it is named
  write_updates: /^mkdir -- \$\{words\}/u, // in memory
  has_tools: /^\$\{tool\} $/u, // etcd, etcdctl and etcdutl print their versions
};

/** Why a call that is not behind `run` changes something; null if it does not. */
function changeBy({ name, args, writes }: Call): string | null {
  const target = writes.find(
    (each) => !/^(\/dev\/null|&?[0-9]+|\$\{(words|log)\}.*|\$\{lock\}|)$/u.test(each),
  );
  if (target !== undefined) return `writes ${target}`;
  if (name === '' || name.includes('=') || builtins.has(name) || readers.has(name)) return null;
  if (name === 'timeout') {
    const at = args.findIndex((each) => /^[0-9]+$/u.test(each) && !/^-/u.test(each));
    const rest = args[0] === '-k' ? args.slice(3) : args.slice(at + 1);
    return changeBy({ line: 0, name: rest[0] ?? '', args: rest.slice(1), writes: [] });
  }
  if (name === 'bash') return args.join(' ').includes('/dev/tcp/') ? null : 'bash';
  const words = args.filter(
    (each, at) => !each.startsWith('-') && !(args[at - 1] ?? '').startsWith('--'),
  );
  const question = questions[name];
  const asked = question?.test(words.join(' ')) || question?.test(args.join(' '));
  return asked === true ? null : `${name} ${args.join(' ')}`;
}

/** Everything that a run without --apply, or the checks, can do besides looking. */
function changesOutsideRun(text: string): readonly string[] {
  const functions = readCalls(text);
  const seen = new Set<string>();
  const found: string[] = [];
  const visit = (name: string) => {
    if (seen.has(name)) return;
    seen.add(name);
    for (const call of functions.get(name) ?? []) {
      if (call.name === 'run') continue;
      // A probe of await, a function in a list of words, and a function that is called.
      for (const word of [call.name, ...call.args]) if (functions.has(word)) visit(word);
      if (functions.has(call.name) && !(call.name in questions)) continue;
      const change = changeBy(call);
      if (change !== null && allowed[name]?.test(change) !== true) found.push(`${name}: ${change}`);
    }
  };
  visit('prove');
  visit('change');
  visit('main');
  return found;
}

test('every script changes something only by run', { timeout: 60_000 }, () => {
  expect([...new Set(scripts.flatMap(({ text }) => changesOutsideRun(text)))]).toEqual([]);
});

test('no text is run that nobody has reviewed, no secret is an argument, no removal can hit another path', () => {
  const found = scripts.flatMap(({ text }) =>
    [...readCalls(text).values()].flat().flatMap(({ name, args }) => {
      const words = name === 'run' || name === 'timeout' ? args : [name, ...args];
      const line = words.join(' ');
      const bad =
        /^(eval|source|\.) /u.test(line) ||
        /(^| )(--password|--user|--token|pkill|killall)( |=|$)/u.test(line) ||
        (/^rm -[a-z]*r/u.test(line) && !/^rm -rf -- (\\?"?\$\{(S:\?|words)\}\S* ?)+$/u.test(line));
      return bad ? [line] : [];
    }),
  );
  expect([...new Set(found)]).toEqual([]);
});

test('etcdctl has time to log in, wherever it has a limit: a busy host is not one that is off', () => {
  const calls = scripts.flatMap(({ text }) => text.match(/timeout .*\d etcdctl .*/gu) ?? []);
  expect(calls.length).toBeGreaterThan(0);
  expect(calls.filter((call) => !call.includes('--dial-timeout'))).toEqual([]);
});

test('a line has at most 120 columns, without the values of the inventory', () => {
  const long = scripts.flatMap(({ text }) =>
    text
      .split('\n')
      .filter((line) => !line.startsWith('#') && line.replace(/'[^']*'/gu, "''").length > 120),
  );
  expect([...new Set(long)]).toEqual([]);
});
