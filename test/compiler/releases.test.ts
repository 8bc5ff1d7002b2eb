// @module-tag slow
// What earlier releases wrote, opened by this program. fixtures/releases/COMMIT holds what the program of that
// commit made: `before-the-incident` and, with `--lost host-2,host-3`, `lost` of the inventory
// generated/before-the-incident; and what the scripts for `three-servers-two-lost` left in the fake world.
// From ddcce66 on, it also has that bundle, whose scripts test/hazards/released-state.bats runs.

import { execFileSync } from 'node:child_process';
import { cpSync, existsSync, mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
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
import { chooseHostFromReports } from '../../compiler/pipeline/choose.ts';
import { compileFile, emitFromPlan, readPlanFile } from '../../compiler/pipeline/compile.ts';
import { readRecord } from '../../compiler/record/read.ts';
import { buildTimeline, formatTimeline } from '../../compiler/record/timeline.ts';
import { diffBundles } from '../../compiler/review/diff.ts';
import { openDiffInput } from '../../compiler/review/diff-input.ts';
import { formatDiff } from '../../compiler/review/format-diff.ts';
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

  test("plan explain: the bundle's plan, or the one in each server's folder", async () => {
    const hasOnePlan = existsSync(bundle('before-the-incident/plan.json'));
    for (const folder of hasOnePlan ? ['.'] : ['host-1', 'host-2', 'host-3']) {
      const read = await readPlanFile(bundle(`before-the-incident/${folder}/plan.json`));
      expect(read).toMatchObject({ ok: true, plan: { name: 'acme', recovery: { host: null } } });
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

  // Packing is slow, so CI packs the bundles of the first and of the latest release.
  const tags = ['7763b7b', '9f58b60d'].includes(commit) ? [] : ['exhaustive'];
  test('plan verify and plan pack: the checksums match, with the scripts for each host', {
    tags,
  }, async () => {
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
  'e8252dce',
  '9f58b60d',
])('reviewing a bundle of %s', (commit) => {
  const original = join(place, commit, 'lost');
  const digests = join(fixtures, commit, 'digests.txt');
  const script = commit === '9f58b60d' ? 'host-1/2-restore.sh' : '02-restore-on-host-1.sh';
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

  test('diff --json names changed functions, in the runtime and across releases', async () => {
    const edited = editCopy((text) => text.replace(/^main\(\) \{.*\n/mu, '$&  :\n'));
    const changedSince = hasRuntime ? expect.any(String) : 'main';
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
  'e8252dce',
  '9f58b60d',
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

test('the digests of a release that masked client hosts still cover the functions', async () => {
  const digests = join(fixtures, '6f16a8ba/digests-with-clients.txt');
  const { result } = await reviewBundle(join(place, '6f16a8ba/with-clients'), digests);
  expect(result?.fresh?.filter(({ name }) => name.startsWith('function '))).toEqual([]);
});

test.each(['1d5b397a', 'd15c931b', 'f74532f1', 'e8252dce', '9f58b60d'])(
  'a review of %s holds for clients in mixed states, unless their steps are reordered',
  async (commit) => {
    const directory = join(place, commit, 'mixed-clients');
    const digests = join(fixtures, commit, 'digests-mixed-clients.txt');
    expect((await reviewBundle(directory, digests)).result?.fresh).toEqual([]);

    edit(directory, 'recover.sh', (text) =>
      text.replace(/^(.*[ ']client-clear .*\n)(.*[ ']client-join .*\n)/mu, '$2$1'),
    );
    const { result } = await reviewBundle(directory, digests);
    expect(result?.fresh?.flatMap(({ scripts }) => scripts)).toEqual(['recover.sh']);
  },
);

test('an unchanged inventory keeps the digests that reports and hosts carry', () => {
  const readPlan = (folder: string) => JSON.parse(readFileSync(join(folder, 'plan.json'), 'utf8'));
  expect(readPlan(newest)).toMatchObject({
    inventory: readPlan(join(place, '2a02352/lost')).inventory,
    runDigest: readPlan(join(place, 'ddcce66/lost')).inventory,
  });
});

test('a note does not fail --strict', async () => {
  const request = {
    lost: [],
    strict: true,
    destination: { directory: join(place, 'strict'), compareOnly: false },
  };
  const compiled = await compileFile(join(place, '2a02352/lost/inventory.json'), request, checks);
  expect(compiled).toMatchObject({ exit: 0, diagnostics: [{ code: 'INV062', severity: 'note' }] });
});

// In 7763b7b there was neither evidence nor a record, and no archive.
describe('files written by 53a20cd', () => {
  const left = (name: string) => join(fixtures, '53a20cd', name);

  test('plan verify: an archive that its own tar writer made', async () => {
    const verified = await verifyBundle(left('acme-host-2.tar.gz'), { digest: null, signer: null });
    expect(verified).toMatchObject({ exit: 0, diagnostics: [] });
  });

  test('plan choose: reads a triage.sh report', async () => {
    const request = {
      ...declared,
      destination: null,
      without: declared.lost,
      now: Date.now() / 1000,
    };
    const inventory = join(place, '53a20cd/lost/inventory.json');
    const chosen = await chooseHostFromReports(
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
