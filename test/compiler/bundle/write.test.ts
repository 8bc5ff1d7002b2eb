// @module-tag slow
import {
  appendFileSync,
  chmodSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  unlinkSync,
  writeFileSync,
} from 'node:fs';
import { hostname, tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { compareBundle } from '../../../compiler/bundle/compare.ts';
import { deliverBundle } from '../../../compiler/bundle/deliver.ts';
import { isBundle } from '../../../compiler/bundle/detect.ts';
import { openStagingArea } from '../../../compiler/bundle/staging.ts';
import {
  checkDestination,
  moveBundleIntoPlace,
  writeFilesToNewDirectory,
} from '../../../compiler/bundle/write.ts';
import type { Checks } from '../../../compiler/check/check.ts';
import type { EmittedFile } from '../../../compiler/emit/scripts/script.ts';
import { loadTemplates } from '../../../compiler/emit/templates.ts';
import { sha256 } from '../../../compiler/io/sha256.ts';
import { emitBundle } from '../../../compiler/pipeline/assemble.ts';
import { buildPlan } from '../../../compiler/plan/build.ts';
import { inventoryOf, inventoryText, type World } from '../inventories.ts';

let place = '';
beforeEach(() => {
  place = mkdtempSync(join(tmpdir(), 'plan write '));
});
afterEach(() => rmSync(place, { recursive: true }));

const templates = loadTemplates();

function files(world: World): readonly EmittedFile[] {
  return [...emitBundle(buildPlan(inventoryOf(world)), inventoryText(world), templates)];
}

const one = files({ servers: ['alive', 'returning', 'returning'] });
const two = files({ servers: ['alive', 'returning', 'gone'] });
const early = files({ servers: ['-', '-'] });
const other = files({ servers: ['-', '-'], cluster: 'other' });

const noChecks: Checks = { enabled: false, shellcheck: null, required: false, progress: () => {} };

function delivered(target: string, some: Iterable<EmittedFile> = one) {
  return deliverBundle(some, { directory: target, compareOnly: false }, noChecks);
}

/** Writes the files, and returns what became of the directory. */
async function write(target: string, some: Iterable<EmittedFile> = one): Promise<string> {
  const { result: done, diagnostics } = await delivered(target, some);
  return done?.state ?? diagnostics.map(({ code, what }) => `${code} ${what}`).join('\n');
}

function listing(root: string): readonly string[] {
  return readdirSync(root, { recursive: true, encoding: 'utf8' }).sort();
}

function paths(some: readonly EmittedFile[]): readonly string[] {
  const folders = some.flatMap(({ path }) =>
    path.includes('/') ? [path.split('/')[0] ?? ''] : [],
  );
  return [...new Set([...some.map(({ path }) => path), ...folders])].sort();
}

test('writes a new directory, with modes that do not depend on the umask', async () => {
  const umask = process.umask(0o077);
  try {
    expect(await write(join(place, 'deep/er'))).toBe('written');
  } finally {
    process.umask(umask);
  }
  const mode = (path: string) => statSync(join(place, 'deep/er', path)).mode & 0o777;
  expect([mode('.'), mode('before'), mode('recover.sh'), mode('plan.json')]).toEqual([
    0o755, 0o755, 0o755, 0o644,
  ]);
});

test('uses an empty directory, keeps an identical bundle, and replaces a different one', async () => {
  const target = join(place, 'out');
  mkdirSync(target);
  expect(await write(target)).toBe('written');
  const before = statSync(join(target, 'plan.json')).ino;
  expect(await write(target)).toBe('unchanged');
  expect(statSync(join(target, 'plan.json')).ino).toBe(before);
  expect(await write(target, two)).toBe('written');
  expect(listing(target)).toEqual(paths(two));
  expect(await write(target, early)).toBe('written');
  expect(await write(target, early)).toBe('unchanged');
  expect(await write(target, one)).toBe('written');
  expect(readdirSync(place)).toEqual([
    ...['out', 'out.replaced-1', 'out.replaced-2', 'out.replaced-3'],
  ]);
});

test('a replaced bundle is kept in full, and reported', async () => {
  const target = join(place, 'out');
  const replaced = async (some: Iterable<EmittedFile>) =>
    (await delivered(target, some)).result?.replaced;
  expect(await replaced(early)).toBeNull();
  expect(await replaced(early)).toBeNull();
  const manifest = sha256(early.at(-1)?.text ?? '');
  for (const [number, some] of [one, two, early, other, one].entries()) {
    appendFileSync(join(target, 'inventory.json'), ' ');
    writeFileSync(join(target, 'note.txt'), `${number}`);
    const keptAs = `out.replaced-${number + 1}`;
    expect(await replaced(some)).toMatchObject({ keptAs, ...(number === 0 ? { manifest } : {}) });
    expect(readFileSync(join(place, keptAs, 'note.txt'), 'utf8')).toBe(`${number}`);
    expect(compareBundle(target, some)).toEqual([]);
  }
});

test.each([0o644, 0o777, 0o4755])('a changed mode %o is restored', async (mode) => {
  const target = join(place, 'out');
  await write(target);
  chmodSync(join(target, 'recover.sh'), mode);
  expect(await write(target)).toBe('written');
  expect(statSync(join(target, 'recover.sh')).mode & 0o7777).toBe(0o755);
});

test('a missing file is written again', async () => {
  const target = join(place, 'out');
  await write(target);
  unlinkSync(join(target, 'recover.sh'));
  expect(await write(target)).toBe('written');
  expect(listing(target)).toEqual(paths(one));
});

test('a failed write leaves nothing behind, not even parent directories', async () => {
  function* failing(): Generator<EmittedFile> {
    yield* one;
    throw new Error('no template');
  }
  await expect(delivered(join(place, 'new/out'), failing())).rejects.toThrow('no template');
  expect(readdirSync(place)).toEqual([]);
});

test('recognizes every kind of bundle', async () => {
  for (const [name, some] of Object.entries({ one, two, early })) {
    await write(join(place, name), some);
    expect(isBundle(join(place, name))).toBe(true);
  }
});

describe('destinations that are refused and left unchanged', () => {
  const target = () => join(place, 'out');
  const sums = (texts: Readonly<Record<string, string>>) => {
    mkdirSync(target(), { recursive: true });
    const lines = Object.entries(texts).map(([path, text]) => `${sha256(text)}  ${path}\n`);
    for (const [path, text] of Object.entries({ ...texts, SHA256SUMS: lines.sort().join('') })) {
      writeFileSync(join(target(), path), text);
    }
  };

  test.each<readonly [string, () => unknown, RegExp]>([
    ['a file', () => writeFileSync(target(), 'mine'), /^BUN002 .* is not a directory$/],
    [
      'a link, even to a bundle',
      async () => {
        await write(join(place, 'other'));
        symlinkSync('other', target());
      },
      /^BUN016 this is a symbolic link$/,
    ],
    [
      'a directory of something else',
      () => {
        mkdirSync(target());
        writeFileSync(join(target(), 'thesis.txt'), 'mine');
      },
      /^BUN002 .* contains thesis\.txt and is not a bundle$/,
    ],
    [
      'a directory with files and a SHA256SUMS of its own',
      () => sums({ 'thesis.txt': 'mine', 'data.csv': '1,2' }),
      /^BUN002 /,
    ],
    [
      'also if it has a plan.json of its own',
      () => sums({ 'plan.json': '{"format": "plan/3", "buy": "milk"}', 'data.csv': '1,2' }),
      /^BUN002 /,
    ],
    [
      'a directory with empty folders',
      () => mkdirSync(join(target(), 'a/b'), { recursive: true }),
      /^BUN002 .* contains a and is not a bundle$/,
    ],
    [
      'a directory that contains a bundle, with a SHA256SUMS of its own',
      async () => {
        await write(join(target(), 'acme'));
        sums({ 'README.md': 'mine' });
      },
      /^BUN002 /,
    ],
    [
      'a bundle without its sums',
      async () => {
        await write(target());
        rmSync(join(target(), 'SHA256SUMS'));
      },
      /^BUN002 /,
    ],
  ])('%s', async (_, make, want) => {
    await make();
    const before =
      existsSync(target()) && statSync(target()).isDirectory() ? listing(target()) : null;
    expect(await write(target(), two)).toMatch(want);
    if (before !== null) expect(listing(target())).toEqual(before);
    expect(readdirSync(place).filter((name) => name.startsWith('.'))).toEqual([]);
  });

  test.each([
    ['the root directory', '/', /^BUN016 this is the root directory$/],
    ['a mount point', '/proc', /^BUN016 this is a mount point$/],
    ['the current directory', '.', /^BUN016 this is the current directory, or contains it$/],
    ['a directory above it', '..', /^BUN016 this is the current directory, or contains it$/],
    ['a name that is too long', `/tmp/${'x'.repeat(5000)}`, /^BUN005 .*the name is too long/],
    ['a path that is too long', `/tmp${'/x'.repeat(3000)}`, /^BUN005 .*the name is too long/],
    ['a path through a file', '/etc/passwd/out', /^BUN005 .*not a directory/],
    ['a file system that cannot be written', '/proc/nowhere/out', /^BUN005 /],
  ])('%s', async (_, given, want) => {
    const said = await write(given);
    expect(said).toMatch(want);
    expect(said.length).toBeLessThan(500);
  });
});

test('a bundle is never written inside another bundle', async () => {
  await write(join(place, 'one'));
  await write(join(place, 'early'), early);
  symlinkSync('one', join(place, 'link'));
  for (const target of ['one/inside', 'one/undo/deep/er', 'early/s-1', 'early/new', 'link/new']) {
    expect(await write(join(place, target), two)).toMatch(/^BUN006 this is inside the bundle /);
  }
  expect(await write(join(place, 'one'))).toBe('unchanged');
  expect(await write(join(place, 'next'), two)).toBe('written');
});

describe('interrupted and concurrent runs', () => {
  const target = () => join(place, 'out');
  /** The hidden directory of a run. */
  const left = (pid: number | string, host = hostname()) => {
    const directory = join(place, `.plan-${host}-${pid}-aaaaaa`);
    mkdirSync(join(directory, 'new/before'), { recursive: true });
    return directory;
  };

  test('edits made while plan was running are kept with the old bundle', async () => {
    await write(target());
    function* meanwhile(): Generator<EmittedFile> {
      yield* two;
      appendFileSync(join(target(), 'RUNBOOK.md'), '- [x] done\n');
    }
    expect(await delivered(target(), meanwhile())).toMatchObject({ exit: 0 });
    expect(readFileSync(join(place, 'out.replaced-1/RUNBOOK.md'), 'utf8')).toContain('[x] done');
  });

  test('a destination that appears during the run is not overwritten', async () => {
    function* meanwhile(): Generator<EmittedFile> {
      yield* two;
      mkdirSync(target());
      writeFileSync(join(target(), 'thesis.txt'), 'mine');
    }
    expect(await delivered(target(), meanwhile())).toMatchObject({
      exit: 2,
      diagnostics: [{ code: 'BUN002' }],
    });
    expect(readdirSync(place)).toEqual(['out']);
    expect(readdirSync(target())).toEqual(['thesis.txt']);
  });

  test('the old bundle is restored if the new one cannot be moved into place', async () => {
    await write(target());
    expect(() => moveBundleIntoPlace(join(place, 'nowhere'), target())).toThrow('ENOENT');
    expect(readdirSync(place)).toEqual(['out']);
    expect(listing(target())).toEqual(paths(one));
  });

  test('two runs at once: both bundles are complete, the last one is in place', async () => {
    const works = [openStagingArea(target()), openStagingArea(target())] as const;
    await Promise.all([
      writeFilesToNewDirectory(works[0].fresh, one),
      writeFilesToNewDirectory(works[1].fresh, two),
    ]);
    for (const { fresh, close } of works) {
      moveBundleIntoPlace(fresh, target());
      close();
    }
    expect(readdirSync(place)).toEqual(['out', 'out.replaced-1']);
    expect(listing(target())).toEqual(paths(two));
    expect(listing(join(place, 'out.replaced-1'))).toEqual(paths(one));
  });

  test('removes the leftovers of a killed run, and nothing else', async () => {
    left(2 ** 22 - 3);
    const others = [left(process.pid), left('notes'), left(2 ** 22 - 3, 'elsewhere')];
    expect(await write(target())).toBe('written');
    expect(readdirSync(place)).toEqual([...others.map((each) => basename(each)).sort(), 'out']);
  });
});

describe('comparing with a bundle on disk', () => {
  const target = () => join(place, 'out');
  const found = (some: readonly EmittedFile[] = one) =>
    compareBundle(target(), some).map(({ code, what }) => `${code} ${what}`);

  test('an identical bundle has no differences', async () => {
    await write(target());
    expect(found()).toEqual([]);
  });

  test('reports missing, changed and extra files, wrong modes and empty directories', async () => {
    await write(target());
    rmSync(join(target(), 'plan.json'));
    appendFileSync(join(target(), 'RUNBOOK.md'), 'x');
    chmodSync(join(target(), 'recover.sh'), 0o644);
    mkdirSync(join(target(), 'x/y'), { recursive: true });
    writeFileSync(join(target(), 'x/extra.sh'), '');
    expect(found()).toEqual([
      'BUN010 plan.json is missing',
      'BUN011 RUNBOOK.md differs',
      'BUN012 x/extra.sh is not part of the bundle',
      'BUN012 x/y/ is not part of the bundle',
      'BUN013 not executable: recover.sh',
    ]);
  });

  test('summarizes the wrong modes after a copy over FAT', async () => {
    await write(target());
    for (const { path } of one) chmodSync(join(target(), path), 0o777);
    const first = one[2]?.path;
    const plain = one.filter(({ mode }) => mode === 0o644);
    expect(found()).toEqual([
      `BUN013 unexpectedly executable: plan.json, inventory.json, ${plain[2]?.path} and ${plain.length - 3} more`,
      `BUN013 world-writable: plan.json, inventory.json, ${first} and ${one.length - 3} more`,
    ]);
  });

  test('reports a missing directory once, without creating it', () => {
    expect(found()).toEqual([`BUN017 ${target()} does not exist`]);
    expect(existsSync(target())).toBe(false);
  });

  test('compares bytes, so invalid UTF-8 differs even if it decodes to the same text', async () => {
    await write(target());
    const file = one.find(({ path }) => path === 'RUNBOOK.md');
    const odd = one.map((each) =>
      each === file ? { ...each, text: each.text.replace('a', '\ufffd') } : each,
    );
    const bytes = Buffer.from(file?.text ?? '');
    const at = bytes.indexOf('a');
    bytes[at] = 0xff;
    writeFileSync(join(target(), 'RUNBOOK.md'), bytes);
    expect(found(odd)).toEqual(['BUN011 RUNBOOK.md differs']);
  });

  test('a change of only the formatting of the inventory', { tags: ['exhaustive'] }, async () => {
    const world: World = { servers: ['-', '-'] };
    await write(target(), early);
    const text = JSON.stringify(JSON.parse(inventoryText(world)), null, 4);
    expect(found([...emitBundle(buildPlan(inventoryOf(world)), text, templates)])).toEqual([
      "BUN018 only the inventory's formatting differs",
    ]);
    const noted = JSON.stringify({ ...JSON.parse(text), notes: 'more' });
    expect(found([...emitBundle(buildPlan(inventoryOf(world)), noted, templates)])).toContain(
      'BUN011 inventory.json differs',
    );
  });
});

test('a suitable destination has no diagnostics', () => {
  expect(checkDestination(join(place, 'out'))).toBeNull();
});
