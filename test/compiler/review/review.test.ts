// @module-tag slow
import { cpSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, beforeEach, describe, expect, test } from 'vitest';
import { buildPlan } from '../../../compiler/plan/build.ts';
import {
  formatDigests,
  formatReview,
  listModuleNames,
} from '../../../compiler/review/format-review.ts';
import { reviewBundle } from '../../../compiler/review/review.ts';
import { inventoryOf } from '../inventories.ts';
import {
  edit,
  filesOf,
  lost,
  oneByte,
  scriptsOf,
  sharedFunction,
  sumAgain,
  written,
} from './delivered.ts';

const files = filesOf(lost);
const scripts = scriptsOf(files);
const script = scripts[1] ?? '';
const pristine = written(files);
const place = mkdtempSync(join(tmpdir(), 'plan known '));
let bundle = '';

beforeEach(() => {
  bundle = mkdtempSync(join(place, 'bundle '));
  cpSync(pristine, bundle, { recursive: true });
});
afterAll(() => {
  for (const each of [pristine, place]) rmSync(each, { recursive: true });
});

const pristineReview = reviewBundle(pristine, null);

async function known(): Promise<string> {
  const { result } = await pristineReview;
  if (result === null) throw new Error('no result');
  const file = join(place, 'known.txt');
  writeFileSync(file, `# reviewed by two\n\n${formatDigests(result)}`);
  return file;
}

test('an unmodified bundle has nothing new, and every main section and function has a digest', async () => {
  const { exit, diagnostics, result } = await reviewBundle(bundle, await known());
  expect([exit, diagnostics]).toEqual([0, []]);
  expect(result?.fresh).toEqual([]);
  const pages = result?.digests.filter(({ name }) => name.startsWith('page ')) ?? [];
  expect(pages.map(({ name }) => name.slice(5)).sort()).toEqual([...scripts].sort());
});

test('a team signs subject by subject, and what nobody has signed stays new', {
  tags: ['exhaustive'],
}, async () => {
  const { result } = await pristineReview;
  if (result === null) throw new Error('no result');
  const others = listModuleNames(result).filter((subject) => subject !== 'swarm');
  const signed = [
    ...others.map((subject) => ({ subject })),
    { subject: 'swarm', usual: true } as const,
  ];
  const file = join(place, 'signed.txt');
  writeFileSync(file, signed.map((selection) => formatDigests(result, selection)).join(''));
  const { result: now } = await reviewBundle(bundle, file);
  const names = now?.fresh?.map(({ name }) => name);
  expect(names).toContain('function create_swarm');
  expect(names).not.toContain('function force_new_swarm_cluster');
  const text = now && formatReview(now, 'signed.txt');
  expect(text?.match(/^In module .*/gmu)).toEqual(['In module swarm:']);
  expect(text).toContain(`Nothing is new in: ${others.join(', ')}`);
});

test('a changed function makes only its subject new, in recover.sh too', {
  tags: ['exhaustive'],
}, async () => {
  const changed = written(
    files.map((file) => ({ ...file, text: file.text.replace('\nwarn() {\n', '$&  :\n') })),
  );
  const { result } = await reviewBundle(changed, await known());
  rmSync(changed, { recursive: true });
  expect(result?.fresh).toMatchObject([{ name: 'function warn', subject: 'base' }]);
  expect(result?.fresh?.[0]?.scripts).toContain('recover.sh');
});

test.each(['recover.sh', 'triage.sh', 'review.sh'])('%s: a change is new', async (path) => {
  const before = await known();
  edit(bundle, path, (text) => `${text}rm -rf /data\n`);
  sumAgain(bundle);
  const { exit, diagnostics, result } = await reviewBundle(bundle, before);
  expect([exit, diagnostics]).toEqual([1, []]);
  expect(result?.fresh?.map(({ name }) => name)).toEqual([`file ${path}`]);
  if (result !== null) expect(formatReview(result, before)).toMatch(/^ {2}file \S+: \d+ lines$/mu);
});

test('a recovery script without the expected structure counts as new', async () => {
  const before = await known();
  writeFileSync(join(bundle, script), 'rm -rf /data\n');
  sumAgain(bundle);
  const { result } = await reviewBundle(bundle, before);
  expect(result?.fresh?.map(({ name }) => name)).toEqual([`file ${script}`]);
});

test('with the digests of an older release, only the unlisted files are new', {
  tags: ['exhaustive'],
}, async () => {
  const { result } = await pristineReview;
  const old = result?.digests.filter(({ name }) => !name.startsWith('file ')) ?? [];
  const file = join(place, 'old.txt');
  writeFileSync(file, old.map(({ sha256, name }) => `${sha256}  ${name}\n`).join(''));
  const { result: now } = await reviewBundle(bundle, file);
  expect(now?.fresh?.map(({ name }) => name)).toEqual([
    ...['file before/alerts.yml', 'file before/watch.sh'],
    ...['file recover.sh', 'file remote.sh', 'file review.sh'],
    ...['file save-images.sh', 'file serve-images.sh'],
    ...['file set-up.sh', 'file triage.sh'],
  ]);
});

describe('after a change of the inventory', () => {
  const plan = buildPlan(inventoryOf(lost));
  const token = plan?.runDigest.slice(0, 12) ?? '';
  const changed = written(filesOf({ ...lost, recovery: { deadlines: { stop: 77 } } }));
  afterAll(() => rmSync(changed, { recursive: true }));

  test('only the changed value is new', async () => {
    const { result } = await reviewBundle(changed, await known());
    expect(result?.fresh).toMatchObject([{ name: 'setting recovery.deadlines.stop', value: '77' }]);
  });

  test.each([
    [
      'another token than that of the bundle',
      (text: string) => text.replaceAll(token, 'a'.repeat(12)),
    ],
    ['another token in one place', (text: string) => text.replace(token, '0'.repeat(12))],
    ['a value next to the token', (text: string) => text.replace(token, `${token}0`)],
  ])('%s is new', async (_, change) => {
    edit(bundle, script, change);
    sumAgain(bundle);
    const { result } = await reviewBundle(bundle, await known());
    expect(result?.fresh?.map(({ name }) => name)).toEqual([`page ${script}`]);
  });
});

describe.each([
  ['an incident', { ...lost, clients: ['alive'] }, { ...lost, clients: ['alive', 'alive'] }],
  [
    'a systemd cluster before an incident',
    { servers: ['-', '-'], clients: ['-'], orchestrator: 'systemd' },
    { servers: ['-', '-'], clients: ['-', '-'], orchestrator: 'systemd' },
  ],
] as const)('after adding a client host to %s', { tags: ['exhaustive'] }, (_, before, after) => {
  const digests = join(mkdtempSync(join(place, 'client ')), 'reviewed.txt');
  const [old, grown] = [written(filesOf(before)), written(filesOf(after))];
  afterAll(() => {
    for (const each of [old, grown]) rmSync(each, { recursive: true });
  });
  beforeAll(async () => {
    const { result } = await reviewBundle(old, null);
    writeFileSync(digests, result === null ? '' : formatDigests(result));
  });

  test('only its values are new', async () => {
    const { exit, result } = await reviewBundle(grown, digests);
    expect([exit, result?.fresh?.map(({ name }) => name)]).toEqual([1, ['host c-2']]);
    expect(result && formatReview(result, 'reviewed.txt')).toMatch(
      /host c-2.*addresses=\["10\.0\.\d\.2"\]/u,
    );
  });

  test('a script of that host that acts on another one is new too', {
    tags: ['exhaustive'],
  }, async () => {
    const path = scriptsOf(filesOf(after)).find((each) => each === 'c-2/7-clear.sh') ?? '';
    edit(grown, path, (text) => text.replace("HOST='c-2'", "HOST='c-1'"));
    sumAgain(grown);
    const { result } = await reviewBundle(grown, digests);
    expect(result?.fresh?.map(({ name }) => name)).toEqual([`page ${path}`, 'host c-2']);
  });
});

test('the changes of the usual recovery come first, with real values and their lines', async () => {
  const { result } = await reviewBundle(bundle, null);
  const [usual = '', rest = ''] =
    (result && formatReview(result, null))?.split('RARER PATHS') ?? [];
  const [, line] = /^ +(\d+) {3}docker service scale control-plane_s-1=0$/mu.exec(usual) ?? [];
  const prepare = files.find(({ path }) => path === 's-1/1-prepare.sh')?.text.split('\n');
  expect(prepare?.[Number(line)]).toContain('service scale');
  expect(usual).toMatch(
    /if the Swarm has no leader:\n(?:.*\n)? +\d+ ! +docker swarm init --force-new-cluster/u,
  );
  expect(usual).not.toMatch(/swarm leave|user delete host-/u);
  expect(rest).toMatch(/! +docker swarm leave --force/u);
  expect(rest).toMatch(/! +etcdctl user delete host-\$TARGET$/mu);
});

test('the usual recovery includes triage and promotion, and the audit page has the same totals', async () => {
  const { result } = await pristineReview;
  if (result === null) throw new Error('no result');
  const { usual, other } = result.parts;
  expect(usual.scripts).toEqual(
    expect.arrayContaining(['triage.sh', 'recover.sh', 'databases/promote.sh']),
  );
  expect(other.scripts).toContain('databases/repair.sh');
  const totals = [usual, other].map(({ lines }) => lines.toLocaleString('en')).join(' | ');
  expect(files.find(({ path }) => path === 'AUDIT.md')?.text).toContain(
    `| Total | | | | ${totals} |`,
  );
});

test('--usual leaves out the rare changes and the remaining code', async () => {
  const { result } = await pristineReview;
  if (result === null) throw new Error('no result');
  const text = formatReview(result, null, { usual: true });
  expect(text).toContain('docker swarm init --force-new-cluster');
  expect(text).toContain('databases/promote.sh: ');
  expect(text).not.toMatch(/swarm leave|rollback\.sh:|remaining code/u);
  expect(text).toMatch(new RegExp(`^ {2}total +${result.parts.usual.lines}\n$`, 'mu'));
});

test.each([lost, { servers: ['-', '-'] }] as const)(
  'the reading list matches AUDIT.md: %j',
  { tags: ['exhaustive'] },
  async (world) => {
    const emitted = filesOf(world);
    const directory = written(emitted);
    const { result } = await reviewBundle(directory, null);
    rmSync(directory, { recursive: true });
    const rows = emitted
      .find(({ path }) => path === 'AUDIT.md')
      ?.text.match(/(?<=^- \[ \] \[`)[^`]+/gmu);
    expect(rows).toContain('recover.sh');
    expect(result?.readingList.map(({ paths }) => paths[0]).sort()).toEqual(rows?.sort());
  },
);

type Given = readonly [
  name: string,
  change: () => void,
  codes: readonly string[],
  fresh: readonly (string | RegExp)[],
];

test.each<Given>([
  [
    'one byte of a main section',
    () => edit(bundle, script, oneByte('main')),
    ['REV002'],
    [/^page /u],
  ],
  [
    'one byte of the runtime',
    () => edit(bundle, script, oneByte('runtime')),
    ['REV002', 'REV005'],
    [/^function frame$/u],
  ],
  [
    'a function of one script',
    () => {
      const { opening, scripts: carriers } = sharedFunction(files);
      edit(bundle, carriers[0] ?? '', (text) =>
        text.replace(`\n${opening}\n`, `\n${opening}\n  :\n`),
      );
      sumAgain(bundle);
    },
    ['REV005'],
    [/^function /u],
  ],
  ['a missing script', () => rmSync(join(bundle, script)), ['REV002'], []],
  ['an extra file', () => writeFileSync(join(bundle, 'x\u001b'), ''), ['REV003'], []],
])('%s', async (_, change, codes, fresh) => {
  change();
  const { exit, diagnostics, result } = await reviewBundle(bundle, await known());
  expect(exit).toBe(1);
  expect([...new Set(diagnostics.map(({ code }) => code))].sort()).toEqual(codes);
  expect(result?.fresh?.map(({ name }) => name)).toEqual(
    fresh.map((name) => expect.stringMatching(name)),
  );
});

test('a new function lists the scripts that contain it', async () => {
  const { name, opening, scripts: carriers } = sharedFunction(files, true);
  const changed = written(
    files.map((file) => ({
      ...file,
      text: carriers.includes(file.path)
        ? file.text.replace(`\n${opening}\n`, `\n${opening}\n  :\n`)
        : file.text,
    })),
  );
  const { result } = await reviewBundle(changed, await known());
  expect(result?.fresh).toEqual([
    expect.objectContaining({
      name: `function ${name}`,
      scripts: expect.arrayContaining([...carriers]),
    }),
  ]);
  if (result === null) return;
  const words = formatReview(result, 'known.txt');
  expect(words).toContain(`function ${name}: `);
  expect(words).toContain(`in ${carriers.length} scripts: `);
  rmSync(changed, { recursive: true });
});

describe('bundles that cannot be reviewed', () => {
  test.each([
    ['nothing there', () => join(place, 'nowhere'), null, 'REV001'],
    ['no bundle', () => place, null, 'REV001'],
    ['a file', () => join(bundle, 'plan.json'), null, 'REV001'],
    ['known digests that are missing', () => bundle, 'nowhere.txt', 'BUN001'],
    ['known digests that are none', () => bundle, 'wrong.txt', 'REV006'],
  ])('%s', async (_, directory, file, code) => {
    writeFileSync(join(place, 'wrong.txt'), `${'a'.repeat(63)}  page x\n`);
    const outcome = await reviewBundle(directory(), file && join(place, file));
    expect(outcome).toMatchObject({ exit: 2, result: null, diagnostics: [{ code }] });
  });

  test('SHA256SUMS is a symlink, or lists a path outside the bundle', async () => {
    rmSync(join(bundle, 'SHA256SUMS'));
    symlinkSync(join(pristine, 'SHA256SUMS'), join(bundle, 'SHA256SUMS'));
    expect((await reviewBundle(bundle, null)).diagnostics).toMatchObject([{ code: 'REV001' }]);
    rmSync(join(bundle, 'SHA256SUMS'));
    writeFileSync(join(bundle, 'SHA256SUMS'), `${'a'.repeat(64)}  ../x\n`);
    expect((await reviewBundle(bundle, null)).diagnostics).toMatchObject([{ code: 'REV001' }]);
  });
});
