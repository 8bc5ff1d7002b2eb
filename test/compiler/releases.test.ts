// @module-tag slow
// What earlier releases wrote, opened by this program. fixtures/releases/COMMIT holds what the program of that
// commit made: `before-the-incident` and, with `--lost host-2,host-3`, `lost` of the inventory
// generated/before-the-incident; and what the scripts for `three-servers-two-lost` left in the fake world.
// From ddcce66 on, it also has that bundle, whose scripts test/hazards/released-state.bats runs.

import { execFileSync } from 'node:child_process';
import { cpSync, mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { brotliDecompressSync } from 'node:zlib';
import { afterAll, describe, expect, test, vi } from 'vitest';
import type { Checks } from '../../compiler/check/check.ts';
import { createProgram } from '../../compiler/cli/program.ts';
import { packBundle } from '../../compiler/pack/pack.ts';
import { verifyBundle } from '../../compiler/pack/verify.ts';
import { getRelease } from '../../compiler/package/version.ts';
import { chooseFromEvidence } from '../../compiler/pipeline/choose.ts';
import { compileFile, emitFromPlan, readPlanFile } from '../../compiler/pipeline/compile.ts';
import { readRecord } from '../../compiler/record/read.ts';
import { buildTimeline, formatTimeline } from '../../compiler/record/timeline.ts';
import { diffBundles } from '../../compiler/review/diff.ts';
import { openDiffInput } from '../../compiler/review/diff-input.ts';
import { formatDiff } from '../../compiler/review/format-diff.ts';
import { formatDigests } from '../../compiler/review/format-review.ts';
import { reviewBundle } from '../../compiler/review/review.ts';
import { unwrap } from '../tools/unwrap.ts';
import { edit } from './review/delivered.ts';

const fixtures = fileURLToPath(new URL('../fixtures/releases/', import.meta.url));
const releases = readdirSync(fixtures);
const place = mkdtempSync(join(tmpdir(), 'plan releases '));
afterAll(() => rmSync(place, { recursive: true }));

for (const commit of releases) {
  const bundles = brotliDecompressSync(readFileSync(join(fixtures, commit, 'bundles.tar.br')));
  execFileSync('mkdir', [join(place, commit)]);
  execFileSync('tar', ['-x', '-C', join(place, commit)], { input: bundles });
}

/** What a program offers: the options of each command, and what some runs with --json give. */
interface Surface {
  readonly options: Readonly<Record<string, string>>;
  readonly runs: Readonly<Record<string, { readonly exit: number; readonly fields: string }>>;
}

/** A run of this program with --json. */
async function inJson(args: readonly string[]) {
  const write = vi.spyOn(process.stdout, 'write').mockReturnValue(true);
  try {
    await createProgram().parseAsync([...args, '--json'], { from: 'user' });
    const said: unknown = JSON.parse(write.mock.calls.map(([text]) => text).join(''));
    return { exit: process.exitCode, said };
  } finally {
    write.mockRestore();
    process.exitCode = undefined;
  }
}

/** The places of all members of a value, such as `.result.plans[].name`. */
function fieldsOf(value: unknown, place = ''): readonly string[] {
  if (typeof value !== 'object' || value === null) return [];
  if (Array.isArray(value)) return value.flatMap((inner) => fieldsOf(inner, `${place}[]`));
  return Object.entries(value).flatMap(([key, inner]) => [
    `${place}.${key}`,
    ...fieldsOf(inner, `${place}.${key}`),
  ]);
}

const checks: Checks = { enabled: false, shellcheck: null, required: false, progress: () => {} };
const declared = { lost: ['host-2', 'host-3'], strict: false };
const newest = join(place, 'newest');
const made = await compileFile(
  join(place, '53a20cd/lost/inventory.json'),
  { ...declared, destination: { directory: newest, compareOnly: false } },
  checks,
);
expect(made.diagnostics).toEqual([]);

test('plan compile --check does not need the --lost option again', async () => {
  const inventory = join(newest, 'inventory.json');
  const check = (lost: readonly string[]) => {
    const destination = { directory: newest, compareOnly: true };
    return compileFile(inventory, { lost, strict: false, destination }, checks);
  };
  expect(await check([])).toMatchObject({ exit: 0, diagnostics: [], result: { state: 'same' } });
  expect(await check(['host-3'])).toMatchObject({ exit: 1 });
});

describe.each(releases)('of %s', (commit) => {
  const bundle = (name: string) => join(place, commit, name);

  test('commands, options, exit statuses and fields of --json are still there', async () => {
    const { options, runs }: Surface = JSON.parse(
      readFileSync(join(fixtures, commit, 'surface.json'), 'utf8'),
    );
    const known = new Map(createProgram().commands.map((each) => [each.name(), each.options]));
    for (const [command, names] of Object.entries(options)) {
      const found = known.get(command)?.map(({ long }) => long);
      expect(found, command).toEqual(expect.arrayContaining(names.split(' ').filter(Boolean)));
    }
    const folder = join(place, `${commit}-runs`);
    for (const from of [join(place, commit), join(fixtures, '53a20cd')]) {
      cpSync(from, folder, { recursive: true });
    }
    const before = process.cwd();
    process.chdir(folder);
    try {
      for (const [line, { exit, fields }] of Object.entries(runs)) {
        const ran = await inJson(line.split(' '));
        expect(ran.exit, line).toBe(exit);
        expect(fieldsOf(ran.said), line).toEqual(expect.arrayContaining(fields.split(' ')));
      }
    } finally {
      process.chdir(before);
    }
  });

  test('this release has a number of its own', () => {
    const { compiler = '0.1.0' } = JSON.parse(readFileSync(bundle('lost/plan.json'), 'utf8'));
    const order = getRelease().localeCompare(compiler.replace(/\+.*/u, ''), 'en', {
      numeric: true,
    });
    expect(order, 'raise the version in package.json').toBe(1);
  });

  test('plan emit: the bundle that this program compiles from the inventory', async () => {
    const again = join(place, `${commit}-again`);
    const emitted = await emitFromPlan(
      bundle('lost/plan.json'),
      { directory: again, compareOnly: false },
      checks,
    );
    expect(emitted).toMatchObject({ exit: 0, diagnostics: [] });
    expect(emitted.result?.manifest).toBe(made.result?.manifest);
  });

  test('plan explain: the plan of each recovery host', async () => {
    for (const host of ['host-1', 'host-2', 'host-3']) {
      const read = await readPlanFile(bundle(`before-the-incident/${host}/plan.json`));
      expect(read).toMatchObject({ ok: true, plan: { name: `acme-${host}`, recovery: { host } } });
    }
  });

  test('plan compile --out: the old bundle is renamed unchanged', {
    tags: ['exhaustive'],
  }, async () => {
    for (const name of ['lost', 'before-the-incident']) {
      const target = join(place, `${commit}-${name}`);
      cpSync(bundle(name), target, { recursive: true });
      const destination = { directory: target, compareOnly: false };
      const { exit, result } = await compileFile(
        bundle('lost/inventory.json'),
        { lost: ['host-1', 'host-2'], strict: false, destination },
        checks,
      );
      const keptAs = `${commit}-${name}.replaced-1`;
      expect({ exit, result }).toMatchObject({ exit: 0, result: { replaced: { keptAs } } });
      expect(readdirSync(join(place, keptAs), { recursive: true }).sort()).toEqual(
        readdirSync(bundle(name), { recursive: true }).sort(),
      );
    }
  });

  test('plan compile --check: one line, or up to date', { tags: ['exhaustive'] }, async () => {
    for (const [name, lost] of [
      ['lost', declared.lost],
      ['lost', []],
      ['before-the-incident', []],
    ] as const) {
      const destination = { directory: bundle(name), compareOnly: true };
      const request = { lost, strict: false, destination };
      const checked = await compileFile(bundle('lost/inventory.json'), request, checks);
      // A release whose bundles are the same byte for byte is no other one.
      const errors = checked.diagnostics.filter(({ severity }) => severity === 'error');
      expect(errors.map(({ code }) => code)).toEqual(checked.exit === 0 ? [] : ['BUN020']);
    }
  });

  test('plan verify and plan pack: the checksums match, with the scripts for each host', async () => {
    for (const name of ['lost', 'before-the-incident']) {
      const out = join(place, `${commit}-${name}-packed`);
      const packed = await packBundle(bundle(name), { out, key: null, progress: () => {} });
      expect(packed.diagnostics).toEqual([]);
      const archives = packed.result?.archives ?? [];
      expect(archives.map(({ host }) => host)).toEqual(['host-1', 'host-2', 'host-3', null]);
      for (const target of [bundle(name), ...archives.map(({ file }) => file)]) {
        const verified = await verifyBundle(target, { digest: null, signer: null });
        expect(verified).toMatchObject({ exit: 0, diagnostics: [] });
      }
    }
  });

  test('plan review: every checksum matches', async () => {
    for (const name of ['lost', 'before-the-incident']) {
      expect(await reviewBundle(bundle(name), null)).toMatchObject({ exit: 0, diagnostics: [] });
    }
  });

  test('plan diff: bundles and plans', async () => {
    for (const old of ['lost', 'lost/plan.json']) {
      const [before, after] = [await openDiffInput(bundle(old)), await openDiffInput(newest)];
      const difference = diffBundles(unwrap(before).input, unwrap(after).input);
      expect(difference.values.map(({ name }) => name)).not.toContain('host-1: address');
      if (old !== 'lost') continue;
      expect(difference.values).toContainEqual(
        expect.objectContaining({ name: 'plan compiler', after: getRelease() }),
      );
      const hasNoLists = ['7763b7b', '53a20cd', '2a02352', 'ddcce66'].includes(commit);
      expect(/^What the scripts change\n {2}cannot be compared/u.test(formatDiff(difference))).toBe(
        hasNoLists,
      );
    }
  });
});

describe.each([
  '53a20cd',
  '2a02352',
  'ddcce66',
  'cb1fd744',
  'ce12268c',
  '6f16a8ba',
  '1d5b397a',
  'd15c931b',
  'f74532f1',
])('reviewing a bundle of %s', (commit) => {
  const original = join(place, commit, 'lost');
  const digests = join(fixtures, commit, 'digests.txt');
  const script = '02-restore-on-host-1.sh';
  const hasRuntime = !['53a20cd', '2a02352'].includes(commit);
  const editCopy = (change: (text: string) => string) => {
    const copy = mkdtempSync(join(place, 'edited-'));
    cpSync(original, copy, { recursive: true });
    edit(copy, script, change);
    return copy;
  };

  test('--known accepts the digests that release printed', async () => {
    expect((await reviewBundle(original, digests)).result?.fresh).toEqual([]);
  });

  test.each([
    /^#!.*\n/u,
    /^readonly .*\n/mu,
    /^# -+ (functions|what the page).*\n/mu,
    /^main\(\) \{.*\n/mu,
    /$/u,
  ])('--known notices a command inserted after %s', { tags: ['exhaustive'] }, async (position) => {
    const { result } = await reviewBundle(
      editCopy((text) => text.replace(position, '$&reboot\n')),
      digests,
    );
    expect(result?.fresh?.map(({ scripts }) => scripts)).toEqual([[script]]);
  });

  test('--json lists conditional commands', async () => {
    const { result } = await reviewBundle(original, null);
    const commands = result?.kinds.find(({ paths }) => paths.includes(script))?.commands;
    const conditionalMove = hasRuntime
      ? /^run mv -T -- \S+new" etcd$/u
      : /^(\?|run) mv -T -- \S*etcd'? \S+before\/etcd"$/u;
    expect(commands).toContainEqual(expect.stringMatching(conditionalMove));
  });

  test('diff --json names changed functions, in the runtime and across releases', async () => {
    const edited = editCopy((text) => text.replace(/^main\(\) \{.*\n/mu, '$&  :\n'));
    const laterName = commit === 'ddcce66' ? 'require_stoppable_service' : expect.any(String);
    const changedSince = hasRuntime ? laterName : 'main';
    for (const [other, name] of [
      [edited, 'main'],
      [newest, changedSince],
    ] as const) {
      const { said } = await inJson(['diff', original, other]);
      expect(said).toHaveProperty(
        'result.functions',
        expect.arrayContaining([expect.objectContaining({ name, what: 'changed' })]),
      );
    }
  });
});

test.each([
  '2a02352',
  'ddcce66',
  'cb1fd744',
  'ce12268c',
  '6f16a8ba',
  '1d5b397a',
  'd15c931b',
  'f74532f1',
])('plan record reads the logs of %s, and leaves backups out of the incident', (commit) => {
  const archive = join(fixtures, commit, 'hosts.tar.gz');
  const entries = ['healthy/host-1', 'finished/host-1', 'finished/host-2'].flatMap(
    (host) =>
      readRecord(
        execFileSync('tar', ['-xzOf', archive, `${host}/plan-recovery/log`], {
          encoding: 'utf8',
        }),
        host,
      ).entries,
  );
  const timeline = buildTimeline(entries);
  expect(timeline.runs.map(({ status }) => status)).toEqual(Array(8).fill(0));
  const text = formatTimeline(timeline);
  expect(text).toContain(`- From ${timeline.runs[2]?.began} `);
  expect(text).toContain('- Not shown: 2 runs');
});

test('a reviewed bundle with client hosts stays reviewed, unless it is edited', async () => {
  const directory = join(place, '6f16a8ba/with-clients');
  const digests = join(fixtures, '6f16a8ba/digests-with-clients.txt');
  const { exit, result } = await reviewBundle(directory, digests);
  expect({ exit, fresh: result?.fresh }).toEqual({ exit: 0, fresh: [] });
  expect(result?.digests.flatMap(({ values }) => values?.addresses ?? [])).toEqual([
    '10.0.0.4',
    '10.0.0.5',
  ]);

  const [moved, misdirected] = ['04-start-on-host-1.sh', 'if-needed/03-remove-host-4-on-host-1.sh'];
  edit(directory, moved, (text) => text.replace('10.0.0.4', '10.0.0.5'));
  edit(directory, misdirected, (text) =>
    text.replace("remove_host_entry 'host-4'", "remove_host_entry 'host-5'"),
  );
  const edited = await reviewBundle(directory, digests);
  expect(edited.result?.fresh?.flatMap(({ scripts }) => scripts)).toEqual([moved, misdirected]);
});

test.each(['6f16a8ba', '1d5b397a', 'd15c931b', 'f74532f1'])(
  'a review of %s holds for clients in mixed states, unless their steps are reordered',
  async (commit) => {
    const directory = join(place, commit, 'mixed-clients');
    const digests = join(fixtures, commit, 'digests-mixed-clients.txt');
    expect((await reviewBundle(directory, digests)).result?.fresh).toEqual([]);

    edit(directory, 'recover.sh', (text) =>
      text.replace(/^(.* client-clear .*\n)(.* client-join .*\n)/mu, '$2$1'),
    );
    const { result } = await reviewBundle(directory, digests);
    expect(result?.fresh?.flatMap(({ scripts }) => scripts)).toEqual(['recover.sh']);
  },
);

test('--subject replacement still selects the code that it once did', async () => {
  const { result } = await reviewBundle(newest, null);
  const digests = result === null ? '' : formatDigests(result, { subject: 'replacement' });
  for (const name of [
    'join_cluster',
    'update_database',
    'plan_removal',
    'plan_addition',
    'plan_database_restores',
  ])
    expect(digests).toContain(`function ${name}\n`);
  expect(digests).not.toContain('function die\n');
});

test('an unchanged inventory keeps the digests that reports and hosts carry', () => {
  const readPlan = (folder: string) => JSON.parse(readFileSync(join(folder, 'plan.json'), 'utf8'));
  expect(readPlan(newest)).toMatchObject({
    inventory: readPlan(join(place, '2a02352/lost')).inventory,
    runDigest: readPlan(join(place, 'ddcce66/lost')).inventory,
  });
});

test('advice that was added after 2a02352 does not fail --strict', async () => {
  const request = {
    lost: [],
    strict: true,
    destination: { directory: join(place, 'strict'), compareOnly: false },
  };
  const compiled = await compileFile(join(place, '2a02352/lost/inventory.json'), request, checks);
  expect(compiled).toMatchObject({ exit: 0, diagnostics: [{ code: 'INV062', severity: 'note' }] });
});

test.each(
  Object.entries({
    cb1fd744: [
      '1a82e4f823d95424955e7ecb2cc6c69fc12c56717154f1c2550a8ea05a5a279c',
      '72cace8978b4ca604f19583719ebf1ef3de92849de204a11aad0d1d1c268f908',
      '9b48f66380e9decd3869a30c9424eb190f26f3972ab54acd219738a111d44467',
      '8962561b5f76a98c2ec437ee0a6239c0b6923bc3797aef5823cd1b3457597fbc',
    ],
    ce12268c: [
      '1c9c467eb5be2dab74ce8343d5df454eb34f8eb524685477e245073f34299a78',
      'b787c8fbe459d5658d1fb034a6af01c5a3bc297e488961cbfa24c1a0e96d51f0',
      '5393e7e6bc989377297071620ce624d59a8141a3a27ffbcc3101fb403b93bc9a',
      'da11ead8a865d57032644bffdb66c55bfa8c34c1419a75b44cce62662efbc5ca',
    ],
  }),
)('plan pack: the archives of %s are reproduced, so they still verify', async (commit, digests) => {
  const request = { out: join(place, `${commit}-archives`), key: null, progress: () => {} };
  const { result } = await packBundle(join(place, commit, 'lost'), request);
  expect(result?.archives.map((each) => each.sha256)).toEqual(digests);
});

// In 7763b7b there was neither evidence nor a record, and no archive.
describe('files written by 53a20cd', () => {
  const left = (name: string) => join(fixtures, '53a20cd', name);

  test('plan pack: the archives have the same bytes on every machine', async () => {
    const out = join(place, 'packed');
    const packed = await packBundle(join(place, '53a20cd/lost'), {
      out,
      key: null,
      progress: () => {},
    });
    expect(packed.result?.archives.map((each) => each.sha256)).toEqual([
      '083353d461a8f138b73a4126487d1f394674ff3c52ec65c6e0590c66344d1182',
      '62de4f84d2c3a4eb28940f1c8d3a3d54e453f2f5444d3f7397b2edb94f4e83c8',
      'f30774de380d6bba2769398560b95982cfc9ed31da2aa4616cb66703f6310d8e',
      '50c0f0cb66a9f5d22b1495d1377a4d0b40af5860cac489085f41441ac59fd3af',
    ]);
  });

  test('plan choose: reads a triage.sh report', async () => {
    const request = {
      ...declared,
      destination: null,
      without: declared.lost,
      now: Date.now() / 1000,
    };
    const inventory = join(place, '53a20cd/lost/inventory.json');
    const chosen = await chooseFromEvidence(
      [left('evidence-host-1.json')],
      inventory,
      request,
      checks,
    );
    expect(chosen).toMatchObject({
      exit: 0,
      diagnostics: [],
      result: { comparison: { host: 'host-1' } },
    });
  });

  test('plan record: the records of two hosts', () => {
    const read = ['host-1', 'host-2'].map((host) =>
      readRecord(readFileSync(left(`record-${host}.jsonl`), 'utf8'), host),
    );
    expect(read.flatMap(({ diagnostics }) => diagnostics)).toEqual([]);
    const { runs } = buildTimeline(read.flatMap(({ entries }) => entries));
    expect(runs.map(({ status }) => status)).toEqual([0, 0, 0, 0, 0, 0]);
  });
});
