// @module-tag slow
// plan pack and plan verify: what is in an archive, the same bytes everywhere, and what is refused.

import { execFileSync, spawnSync } from 'node:child_process';
import {
  chmodSync,
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { gunzipSync, gzipSync } from 'node:zlib';
import { afterAll, beforeEach, describe, expect, test, vi } from 'vitest';
import { deliverBundle } from '../../../compiler/bundle/deliver.ts';
import type { Contents } from '../../../compiler/bundle/manifest.ts';
import { loadTemplates } from '../../../compiler/emit/templates.ts';
import { sha256 } from '../../../compiler/io/sha256.ts';
import { createCompressor, writeArchive } from '../../../compiler/pack/archive.ts';
import { packBundle } from '../../../compiler/pack/pack.ts';
import { checkSignature } from '../../../compiler/pack/sign.ts';
import {
  type Entry,
  encodeTarEntry,
  endOfArchive,
  isSafePath,
  readArchive,
} from '../../../compiler/pack/tar.ts';
import { verifyBundle } from '../../../compiler/pack/verify.ts';
import { addToolFiles, emitBundle } from '../../../compiler/pipeline/assemble.ts';
import { buildPlan } from '../../../compiler/plan/build.ts';
import { diffBundles } from '../../../compiler/review/diff.ts';
import { openDiffInput } from '../../../compiler/review/diff-input.ts';
import { formatDiff } from '../../../compiler/review/format-diff.ts';
import { reviewBundle } from '../../../compiler/review/review.ts';
import { inspectTools, readToolFiles, toPlanToolEntries } from '../../../compiler/tools/inspect.ts';
import { unwrap } from '../../tools/unwrap.ts';
import { writeBundle } from '../../tools/write-bundle.ts';
import { inventoryOf, inventoryText, type World } from '../inventories.ts';
import { directoryOf, elsewhere, release } from '../tools/programs.ts';

const place = mkdtempSync(join(tmpdir(), 'plan-pack-test-'));
afterAll(() => rmSync(place, { recursive: true, force: true }));
const nothing = { digest: null, signer: null };
const lost: World = { servers: ['alive', 'returning', 'returning'], clients: ['alive'] };
const before: World = { servers: ['-', '-', '-'] };
const templates = loadTemplates();

const { tools } = unwrap(await inspectTools(directoryOf(release)));

/** The files of a bundle with tools, as `plan compile --tools` makes them. */
function contents(world: World): Contents {
  const plan = buildPlan(inventoryOf(world), toPlanToolEntries(tools));
  return addToolFiles(emitBundle(plan, inventoryText(world), templates), readToolFiles(tools));
}

async function made(name: string, world: World): Promise<string> {
  const directory = join(place, name);
  await writeBundle(directory, contents(world));
  return directory;
}

const recovery = await made('recovery', lost);
const candidates = await made('candidates', before);
const request = { key: null, progress: () => {} };
const noChecks = { enabled: false, shellcheck: null, required: false, progress: () => {} };
let out = '';
let count = 0;
beforeEach(() => {
  count += 1;
  out = join(place, `out-${count}`);
});

async function packed(directory: string) {
  const outcome = await packBundle(directory, { ...request, out });
  expect(outcome.diagnostics).toEqual([]);
  if (outcome.result === null) throw new Error('not packed');
  return outcome.result;
}

/** A copy of a bundle, to be changed. */
function copied(directory = recovery): string {
  const to = join(place, `copy-${count}`);
  cpSync(directory, to, { recursive: true });
  return to;
}

function listed(file: string): readonly string[] {
  return execFileSync('tar', ['-tzf', file], { encoding: 'utf8' })
    .trim()
    .split('\n')
    .map((path) => path.slice(path.indexOf('/') + 1));
}

function unpacked(file: string, into: string): string {
  mkdirSync(into, { recursive: true });
  execFileSync('tar', ['-xzf', file, '-C', into]);
  return join(into, readdirSync(into)[0] ?? '');
}

async function codesOf(target: string, asked = {}): Promise<readonly string[]> {
  const verified = await verifyBundle(target, { ...nothing, ...asked });
  return [String(verified.exit), ...new Set(verified.diagnostics.map(({ code }) => code))];
}

describe('the archives', () => {
  test('each host gets its own scripts, the tools and all checksums', async () => {
    const { archives } = await packed(recovery);
    expect(archives.map(({ file }) => file.slice(out.length + 1))).toEqual([
      'acme-s-1.tar.gz',
      'acme-s-2.tar.gz',
      'acme-s-3.tar.gz',
      'acme-c-1.tar.gz',
      'acme-all.tar.gz',
    ]);
    const [, second] = archives;
    const paths = listed(second?.file ?? '');
    expect(paths).toEqual([...paths].sort());
    expect(new Set(paths.flatMap((path) => /^[sc]-\d/u.exec(path) ?? []))).toEqual(
      new Set(['s-2']),
    );
    expect(paths).not.toContain('AUDIT.html');
    expect(paths).toEqual(
      expect.arrayContaining([
        ...['SHA256SUMS', 'RUNBOOK.md', 'RUNBOOK.html', 'REVIEW.md', 'plan.json'],
        ...['recover.sh', 'triage.sh', 'review.sh', 'before/backup.sh'],
        ...['rollback.sh', 's-2/1-prepare.sh', `tools/${elsewhere}/etcdctl`],
      ]),
    );
    const all = execFileSync('find', [recovery, '-type', 'f', '-printf', '%P\\n'], {
      encoding: 'utf8',
    });
    expect(listed(archives.at(-1)?.file ?? '')).toEqual(all.trim().split('\n').sort());
  });

  test('an archive with the same files is kept, however it was compressed', async () => {
    const file = (await packed(recovery)).archives[0]?.file ?? '';
    writeFileSync(file, gzipSync(gunzipSync(readFileSync(file))));
    const [again] = (await packed(recovery)).archives;
    expect(again).toMatchObject({ state: 'unchanged', sha256: sha256(readFileSync(file)) });
  });

  test('the two printed commands verify it on a host, and review.sh rejects it if a script is missing', async () => {
    const { archives, folder, manifest } = await packed(recovery);
    const on = unpacked(archives[2]?.file ?? '', join(out, 'host'));
    expect(on.endsWith(folder)).toBe(true);
    const line = `echo '${manifest}  SHA256SUMS' | sha256sum --check --quiet`;
    const more = 'sha256sum --check --ignore-missing --quiet SHA256SUMS && bash review.sh';
    const sh = (command: string) =>
      spawnSync('bash', ['-c', command], { cwd: on, encoding: 'utf8' });
    const good = sh(`${line} && ${more}`);
    expect(good.stderr).toBe('');
    expect(good.stdout).toContain('Not included, because they run on s-1: ');
    expect(good.stdout).toContain('All checksums match.');
    writeFileSync(join(on, 'SHA256SUMS.sig'), 'a signature');
    expect(sh('bash review.sh').status).toBe(0);
    rmSync(join(on, 's-3/6-join.sh'));
    expect(sh('bash review.sh').stdout).toContain('DIFFERS: s-3/6-join.sh, missing');
    expect(sh('bash review.sh').status).toBe(1);
  });

  test('review.sh reports a missing recover.sh or plan.json', async () => {
    const { archives } = await packed(candidates);
    const on = unpacked(archives[0]?.file ?? '', join(out, 'host'));
    const review = () => spawnSync('bash', [join(on, 'review.sh')], { encoding: 'utf8' });
    expect(review().status).toBe(0);
    for (const path of ['recover.sh', 'plan.json']) {
      rmSync(join(on, path));
      expect(review().stdout).toContain(`DIFFERS: ${path}, missing`);
    }
  });

  // The sum is written down here: if it changes, new archives differ from those of older releases.
  test('are identical on every machine and Node release', { tags: ['exhaustive'] }, async () => {
    const sums = (await packed(recovery)).archives.map((each) => each.sha256);
    expect(sums).toEqual(
      (await packBundle(recovery, { ...request, out: `${out}-2` })).result?.archives.map(
        (each) => each.sha256,
      ),
    );
    const file = join(out, 'fixed.tar.gz');
    const entries = [
      { path: 'a/b.sh', mode: 0o755, bytes: Buffer.from('text\n'.repeat(1000)) },
      { path: `a/${'long/'.repeat(40)}c`, mode: 0o644, bytes: Buffer.alloc(0) },
    ];
    expect(writeArchive(file, entries.map(createCompressor())).sha256).toBe(
      '8798e1c6486d288b90d837445bd923354ab8015082c0ff70cfb4410a22b55422',
    );
    expect(listed(file)).toEqual(['b.sh', `${'long/'.repeat(40)}c`]);
  });

  test('restore the modes that a copy over FAT has lost', async () => {
    const lossy = copied();
    for (const path of readdirSync(lossy, { recursive: true, encoding: 'utf8' })) {
      chmodSync(join(lossy, path), 0o777);
    }
    const verified = await verifyBundle(lossy, nothing);
    expect(verified.diagnostics.map(({ code }) => code)).toEqual(['BUN034', 'BUN034']);
    const { archives } = await packed(lossy);
    expect((await packed(recovery)).archives).toMatchObject(
      archives.map(({ sha256: sum }) => ({ sha256: sum, state: 'unchanged' })),
    );
  });

  test('packing again changes nothing, and another file is never overwritten', async () => {
    await packed(recovery);
    const again = await packBundle(recovery, { ...request, out });
    expect(new Set(again.result?.archives.map(({ state }) => state))).toEqual(
      new Set(['unchanged']),
    );
    writeFileSync(join(out, 'acme-s-1.tar.gz'), 'precious');
    rmSync(join(out, 'acme-s-2.tar.gz'));
    const refused = await packBundle(recovery, { ...request, out });
    expect([refused.exit, refused.diagnostics.map(({ code }) => code)]).toEqual([2, ['BUN037']]);
    expect(readFileSync(join(out, 'acme-s-1.tar.gz'), 'utf8')).toBe('precious');
    expect(existsSync(join(out, 'acme-s-2.tar.gz'))).toBe(false);
    expect(readdirSync(out).filter((name) => name.startsWith('.'))).toEqual([]);
  });

  test("packing a changed bundle sets the old archives aside, including a departed host's", async () => {
    const old = await packed(recovery);
    writeFileSync(join(out, 'acme-notes.tar.gz'), 'precious');
    const { archives, replaced, manifest } = await packed(candidates);
    expect(replaced).toBe(join(out, 'replaced-1'));
    for (const { file, sha256: sum } of old.archives) {
      expect(sha256(readFileSync(file.replace(out, replaced ?? '')))).toBe(sum);
    }
    expect(readdirSync(out).sort()).toEqual([
      ...['all', 'notes', 's-1', 's-2', 's-3'].map((name) => `acme-${name}.tar.gz`),
      'replaced-1',
    ]);
    expect(await codesOf(archives[0]?.file ?? '', { digest: manifest })).toEqual(['0']);
  });

  test('an unusable destination fails at once', async () => {
    const nowhere = await packBundle(recovery, { ...request, out: '/proc/no/where' });
    expect(nowhere.diagnostics.map(({ code }) => code)).toEqual(['BUN038']);
  });

  test.each<readonly [string, string, (directory: string) => void]>([
    ['BUN031', 'a changed file', (at) => writeFileSync(join(at, 'RUNBOOK.md'), 'changed')],
    ['BUN032', 'a missing script', (at) => rmSync(join(at, 'rollback.sh'))],
    ['BUN033', 'another file', (at) => writeFileSync(join(at, 'notes.txt'), '')],
    ['BUN035', 'a link', (at) => symlinkSync('recover.sh', join(at, 'link.sh'))],
    ['BUN030', 'no sums', (at) => rmSync(join(at, 'SHA256SUMS'))],
    ['BUN030', 'no plan', (at) => rmSync(join(at, 'plan.json'))],
  ])('%s: %s is not packed', async (code, _, change) => {
    const directory = copied();
    change(directory);
    const { exit, diagnostics } = await packBundle(directory, { ...request, out });
    expect(exit).toBeGreaterThan(0);
    expect(diagnostics.map((each) => each.code)).toEqual([code]);
    expect(existsSync(out)).toBe(false);
  });

  test('BUN036: an unpacked host archive cannot be packed again; BUN038, BUN044: bad destination', async () => {
    const { archives } = await packed(recovery);
    const on = unpacked(archives[0]?.file ?? '', join(out, 'host'));
    const codes = (await packBundle(on, { ...request, out })).diagnostics.map(({ code }) => code);
    expect(new Set(codes)).toEqual(new Set(['BUN036']));
    const file = archives[0]?.file ?? '';
    expect((await packBundle(recovery, { ...request, out: file })).diagnostics[0]?.code).toBe(
      'BUN038',
    );
    const link = join(out, 'link');
    symlinkSync(recovery, link);
    const candidate = join(candidates, 's-1/packed');
    for (const inside of [recovery, join(recovery, 'packed'), join(link, 'packed'), candidate]) {
      const { diagnostics } = await packBundle(recovery, { ...request, out: inside });
      expect(diagnostics.map(({ code }) => code)).toEqual(['BUN044']);
    }
  });
});

describe.each([
  ['for an incident', recovery, lost, ['s-1', 's-3', 'c-1']],
  ['for before one', candidates, before, ['s-1', 's-3']],
] as const)('the archive of one host, unpacked, of a bundle %s', (_, directory, world, absent) => {
  const tags = world === lost ? [] : ['exhaustive'];
  let on = '';
  beforeEach(async () => {
    const { archives } = await packed(directory);
    on = unpacked(archives[1]?.file ?? '', join(out, 'host'));
  });
  const check = () => {
    return deliverBundle(
      contents(world),
      { directory: on, compareOnly: true, diff: true },
      noChecks,
    );
  };
  const compared = async (old: string, now: string) => {
    const [before, after] = [await openDiffInput(old), await openDiffInput(now)];
    return diffBundles(unwrap(before).input, unwrap(after).input);
  };

  test('passes compile --check, review and diff without the scripts of other hosts', {
    tags,
  }, async () => {
    expect(await check()).toMatchObject({
      exit: 0,
      diff: '',
      result: { absent: absent.toSorted() },
    });
    expect(await reviewBundle(on, null)).toMatchObject({ exit: 0, result: { absent } });
    for (const other of [directory, on, ...(world === lost ? [join(on, 'plan.json')] : [])]) {
      for (const sides of [[on, other] as const, [other, on] as const]) {
        const difference = await compared(...sides);
        expect(difference).toMatchObject({ same: true, absent });
        expect(formatDiff(difference)).toBe(
          `No difference, excluding scripts for ${absent.join(', ')}.\n`,
        );
      }
    }
  });

  test('each command notices if one of its own scripts is missing', { tags }, async () => {
    const own = 's-2/6-join.sh';
    rmSync(join(on, own));
    expect((await check()).diagnostics).toContainEqual(expect.objectContaining({ code: 'BUN010' }));
    expect((await reviewBundle(on, null)).diagnostics).toMatchObject([{ code: 'REV002' }]);
    const difference = await compared(directory, on);
    expect(difference.scripts).toMatchObject([{ what: 'removed', name: own }]);
    expect(formatDiff(difference)).toContain(
      `\nCompared excluding scripts for ${absent.join(', ')}.\n`,
    );
  });
});

describe('plan verify', () => {
  test('accepts a bundle, each archive and an unpacked archive', async () => {
    const { archives, manifest } = await packed(recovery);
    for (const target of [recovery, ...archives.map(({ file }) => file)]) {
      expect(await codesOf(target, { digest: manifest })).toEqual(['0']);
    }
    const [first] = archives;
    const verified = await verifyBundle(first?.file ?? '', nothing);
    expect(verified.result).toMatchObject({ hosts: ['s-1'], absent: ['s-2', 's-3', 'c-1'] });
    expect(await codesOf(unpacked(first?.file ?? '', join(out, 'host')))).toEqual(['0']);
    expect(await codesOf(recovery, { digest: '0'.repeat(64) })).toEqual(['1', 'BUN041']);
  });

  test('each difference is reported', async () => {
    const directory = copied();
    writeFileSync(join(directory, 'RUNBOOK.md'), 'changed');
    rmSync(join(directory, 'rollback.sh'));
    writeFileSync(join(directory, 'more.sh'), '', { mode: 0o755 });
    chmodSync(join(directory, 'triage.sh'), 0o644);
    expect(await codesOf(directory)).toEqual(['1', 'BUN031', 'BUN032', 'BUN033', 'BUN034']);
  });

  test('each command reports Windows line endings once', async () => {
    const directory = copied();
    for (const name of ['SHA256SUMS', 'plan.json', 'RUNBOOK.md']) {
      const text = readFileSync(join(directory, name), 'utf8');
      writeFileSync(join(directory, name), text.replaceAll('\n', '\r\n'));
    }
    const said = await Promise.all([
      verifyBundle(directory, nothing),
      packBundle(directory, { ...request, out }),
      reviewBundle(directory, null),
      deliverBundle(contents(lost), { directory, compareOnly: true }, noChecks),
    ]);
    expect(said.map(({ diagnostics }) => diagnostics.map(({ code }) => code))).toEqual(
      Array(4).fill(['BUN045']),
    );
    expect(await openDiffInput(directory)).toMatchObject({ diagnostics: [{ code: 'BUN045' }] });
  });

  test('rejects anything that is not a bundle', async () => {
    expect(await codesOf('/nonexistent')).toEqual(['2', 'BUN039']);
    expect(await codesOf(mkdtempSync(join(place, 'empty-')))).toEqual(['2', 'BUN030']);
  });

  const good: Entry = { path: 'acme/a', mode: 0o644, bytes: Buffer.from('a') };
  const named = (path: string): Entry => ({ ...good, path });
  test.each<readonly [string, () => Buffer]>([
    ['a path that leaves', () => archive(named('acme/../../etc/passwd'))],
    ['an absolute path', () => archive(named('/etc/passwd'))],
    ['a path with an empty part', () => archive(named('acme//a'))],
    ['a control character', () => archive(named('acme/\u001b[2J'))],
    ['a long path that leaves', () => archive(named(`acme/${'../'.repeat(60)}a`))],
    ['two folders', () => archive(good, named('other/a'))],
    ['a file in no folder', () => archive(named('a'))],
    ['a path that appears twice', () => archive(good, good)],
    ['a link', () => gzipSync(Buffer.concat([retyped('2'), endOfArchive]))],
    ['a hard link', () => gzipSync(Buffer.concat([retyped('1'), endOfArchive]))],
    ['a device', () => gzipSync(Buffer.concat([retyped('3'), endOfArchive]))],
    ['a directory', () => gzipSync(Buffer.concat([retyped('5'), endOfArchive]))],
    [
      'a wrong sum',
      () => gzipSync(Buffer.concat([encodeTarEntry(good).fill('x', 0, 1), endOfArchive])),
    ],
    ['no end', () => gzipSync(encodeTarEntry(good))],
    [
      'something after the end',
      () => gzipSync(Buffer.concat([endOfArchive, encodeTarEntry(good)])),
    ],
    ['a gap at which tar stops', () => precededBy(Buffer.alloc(512))],
    ['an extended attribute', () => precededBy(extension('x', '23 SCHILY.xattr.user=x\n'))],
    [
      'more than a path',
      () => precededBy(extension('x', '15 path=acme/a\n23 SCHILY.xattr.user=x\n')),
    ],
    ['a global header', () => precededBy(extension('g', '15 path=acme/a\n'))],
    ['a long name of GNU tar', () => precededBy(extension('L', 'acme/a'))],
    ['a huge size', () => gzipSync(Buffer.concat([huge(), endOfArchive]))],
    ['a file that runs as root for everyone', () => archive({ ...good, mode: 0o4755 })],
    ['a file that every user can change', () => archive({ ...good, mode: 0o666 })],
    ['the number of another owner', () => owned(108, '0001750')],
    ['the name of another owner', () => owned(265, 'ops')],
    ['cut off', () => archive(good).subarray(0, 40)],
    ['no gzip', () => Buffer.from('text')],
    ['nothing', () => Buffer.alloc(0)],
  ])('an archive with %s is not read', async (_, bytes) => {
    const file = join(place, `hostile-${count}.tar.gz`);
    writeFileSync(file, bytes());
    expect(await codesOf(file)).toEqual(['2', 'BUN039']);
  });

  function archive(...entries: readonly Entry[]): Buffer {
    return gzipSync(Buffer.concat([...entries.map(encodeTarEntry), endOfArchive]));
  }

  function retyped(type: string): Buffer {
    return summed(encodeTarEntry(named('acme/a')).fill(type, 156, 157));
  }

  function extension(type: string, text: string): Buffer {
    return summed(encodeTarEntry({ ...good, bytes: Buffer.from(text) }).fill(type, 156, 157));
  }

  function precededBy(blocks: Buffer): Buffer {
    return gzipSync(Buffer.concat([blocks, encodeTarEntry(good), endOfArchive]));
  }

  test.each([1, 511, 5000])('long paths are read from chunks of %d bytes', async (size) => {
    const entries = [
      good,
      { ...named(`acme/${'é/'.repeat(600)}b`), bytes: Buffer.alloc(9000, 1) },
      named('acme/c'),
    ];
    const tar = Buffer.concat([...entries.map(encodeTarEntry), endOfArchive]);
    async function* chunks() {
      for (let at = 0; at < tar.length; at += size) yield tar.subarray(at, at + size);
    }
    const read: Entry[] = [];
    await readArchive(chunks(), (entry) => read.push(entry));
    expect(read).toEqual(entries);
  });

  function owned(at: number, owner: string): Buffer {
    const blocks = encodeTarEntry(good);
    blocks.write(owner, at, 'latin1');
    return gzipSync(Buffer.concat([summed(blocks), endOfArchive]));
  }

  function huge(): Buffer {
    return summed(encodeTarEntry(good).fill('77777777777', 124, 135));
  }

  function summed(blocks: Buffer): Buffer {
    blocks.fill(' ', 148, 156);
    const sum = blocks.subarray(0, 512).reduce((all, byte) => all + byte, 0);
    blocks.write(`${sum.toString(8).padStart(6, '0')}\0 `, 148, 'latin1');
    return blocks;
  }

  test('only safe paths are accepted', () => {
    expect(['a', 'a/b.sh', 'a b'].map(isSafePath)).toEqual([true, true, true]);
    expect(['', '.', 'a/..', 'a\\b', 'a\u202eb', '/a', 'a/'].some(isSafePath)).toBe(false);
  });
});

describe('signatures', () => {
  const key = join(place, 'key');
  const signers = join(place, 'signers');
  execFileSync('ssh-keygen', ['-q', '-t', 'ed25519', '-N', '', '-C', 'test', '-f', key]);
  writeFileSync(signers, `ops@example.com ${readFileSync(`${key}.pub`, 'utf8')}`);
  const signer = { allowed: signers, identity: 'ops@example.com' };

  test('signing is reproducible, and only the intact signature of the right signer verifies', async () => {
    const outcome = await packBundle(recovery, { ...request, key, out });
    expect(outcome.result?.signed).toBe(true);
    const [first] = outcome.result?.archives ?? [];
    const file = first?.file ?? '';
    expect(listed(file)).toContain('SHA256SUMS.sig');
    expect(await codesOf(file, { signer })).toEqual(['0']);
    const again = await packBundle(recovery, { ...request, key, out });
    expect(again.result?.archives.every(({ state }) => state === 'unchanged')).toBe(true);
    const on = unpacked(file, join(out, 'host'));
    expect(await codesOf(on, { signer })).toEqual(['0']);
    expect(await codesOf(on, { signer: { ...signer, identity: 'eve' } })).toEqual(['1', 'BUN042']);
    const words = readFileSync(join(on, 'SHA256SUMS.sig'), 'utf8');
    writeFileSync(join(on, 'SHA256SUMS.sig'), words.replace(/[A-Z]/u, 'z'));
    expect(await codesOf(on, { signer })).toEqual(['1', 'BUN042']);
    rmSync(join(on, 'SHA256SUMS.sig'));
    expect(await codesOf(on, { signer })).toEqual(['1', 'BUN042']);
  });

  test('a malformed signature is invalid, even if ssh-keygen exits before reading the manifest', async () => {
    const largerThanAPipe = 'x'.repeat(4 * 1024 * 1024);
    expect(await checkSignature(largerThanAPipe, 'no signature', signer)).toMatchObject({
      valid: false,
      ran: true,
    });
  });

  test('an ssh-keygen that is killed has not checked the signature', async () => {
    writeFileSync(join(place, 'ssh-keygen'), '#!/bin/sh\nkill -KILL $$\n', { mode: 0o755 });
    vi.stubEnv('PATH', place);
    expect(await checkSignature('', 'no signature', signer)).toEqual({
      valid: false,
      ran: false,
      message: 'ssh-keygen was killed by SIGKILL',
    });
  });

  test('BUN040: no key; BUN043: no ssh-keygen', async () => {
    const { exit, diagnostics } = await packBundle(recovery, {
      ...request,
      key: '/nonexistent',
      out,
    });
    expect([exit, diagnostics.map(({ code }) => code)]).toEqual([2, ['BUN040']]);
    const { archives } = (await packBundle(recovery, { ...request, key, out })).result ?? {
      archives: [],
    };
    const path = process.env.PATH;
    process.env.PATH = '/nonexistent';
    try {
      expect(await codesOf(archives[0]?.file ?? '', { signer })).toEqual(['2', 'BUN043']);
    } finally {
      process.env.PATH = path;
    }
  });
});

test('a moved bundle packs to the same archives', async () => {
  const { archives } = await packed(recovery);
  const moved = copied();
  renameSync(moved, `${moved}-moved`);
  const other = (await packBundle(`${moved}-moved`, { ...request, out: `${out}-moved` })).result;
  expect(other?.archives.map((each) => each.sha256)).toEqual(archives.map((each) => each.sha256));
  expect(sha256(readFileSync(archives[0]?.file ?? ''))).toBe(archives[0]?.sha256);
});
