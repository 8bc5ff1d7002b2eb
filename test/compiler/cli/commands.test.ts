// @module-tag slow
// The read-only commands, and the output formats of all commands.

import { mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Log } from 'sarif';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { codes } from '../../../compiler/diagnostics/codes.ts';
import { type Built, built } from '../built.ts';
import { inventoryText } from '../inventories.ts';

let place = '';
let plan: Built['plan'];

const undeclared = inventoryText({ servers: ['-', '-', '-', '-', '-'], clients: ['-'] });
const kept = inventoryText({ servers: ['alive', 'alive', 'lost'] });
const alone = inventoryText({ servers: ['-'] });
/** Two hosts on one machine: a warning. */
const shared = JSON.stringify({
  cluster: 'acme',
  hosts: [1, 2, 3].map((n) => ({
    id: `s-${n}`,
    addresses: [`10.0.1.${Math.min(n, 2)}`],
    mode: 'server',
    dataDirectory: `/data/s-${n}`,
    ports: { api: 3000 + n, etcdClient: 4000 + n, etcdPeer: 5000 + n },
  })),
});
const wrong = '{"cluster": "A",\n "hosts": [],\n "hots": 1}\n';

beforeAll(() => {
  ({ place, plan } = built());
  for (const [name, text] of Object.entries({ undeclared, kept, alone, shared, wrong })) {
    writeFileSync(join(place, `${name}.json`), text);
  }
});
afterAll(() => rmSync(place, { recursive: true }));

describe('plan compile', () => {
  test('without --out, writes a directory named after the cluster next to the inventory', {
    tags: ['exhaustive'],
  }, () => {
    const folder = join(place, 'some where');
    mkdirSync(folder);
    writeFileSync(join(folder, 'inventory.json'), undeclared);
    const args = ['--lost', 's-1,s-2,s-3', '--no-lint'];
    const ran = plan(['compile', 'some where/inventory.json', ...args]);
    expect(ran).toMatchObject({ status: 0, stderr: '' });
    expect(ran.stdout).toMatch(/^some where\/acme: \d+ per-host scripts, \d+ files, written$/mu);
    expect(readdirSync(folder).sort()).toEqual(['acme', 'inventory.json']);
    // The inventory of a bundle has no such default.
    const again = plan(['compile', 'acme/inventory.json', ...args], { cwd: folder });
    expect(again.status).toBe(2);
    expect(again.stderr).toContain('error[BUN006]: this is inside the bundle ');
    expect(readdirSync(join(folder, 'acme'))).not.toContain('acme');
    const here = plan(['compile', 'inventory.json', ...args], { cwd: folder });
    expect(here.stdout).toMatch(/^acme: \d+ per-host scripts, \d+ files, unchanged$/mu);
  });

  test('says where a replaced bundle was moved', { tags: ['exhaustive'] }, () => {
    const compile = ['compile', 'undeclared.json', '--out', 'sub/hurry', '--no-lint'];
    expect(plan(compile).stdout).not.toContain('replaced');
    const ran = plan([...compile, '--lost', 's-1,s-2,s-3']);
    expect(ran).toMatchObject({ status: 0, stderr: '' });
    expect(ran.stdout).toMatch(
      /^replaced the bundle sha256:[0-9a-f]{12}…; .* the old one, which is now sub\/hurry\.replaced-1$/mu,
    );
    expect(ran.stdout).toContain('\nsee what changed: plan diff sub/hurry.replaced-1 sub/hurry\n');
    const { result } = JSON.parse(plan([...compile, '--lost', 's-3,s-4,s-5', '--json']).stdout);
    expect(result.replaced).toEqual({
      manifest: expect.stringMatching(/^[0-9a-f]{64}$/u),
      keptAs: 'hurry.replaced-2',
    });
  });

  test('plan explain takes the bundle, and plan emit names the plans in it', {
    tags: ['exhaustive'],
  }, () => {
    plan(['compile', 'alone.json', '--out', 'whole', '--no-lint']);
    expect(plan(['explain', 'whole'])).toMatchObject({
      status: 0,
      stdout: expect.stringMatching(/^acme-s-1: /u),
    });
    expect(plan(['emit', 'whole', '--out', 'part']).stderr).toContain(
      'fix: Specify a file in it: whole/s-1/plan.json.',
    );
  });

  test('--strict: a warning is an error, and nothing is written', () => {
    const lax = plan(['compile', 'shared.json', '--out', 'lax', '--no-lint']);
    expect(lax.status).toBe(0);
    expect(lax.stderr).toMatch(/warning\[INV023\].*\n(.*\n)*0 errors, 1 warning, 1 note\./u);
    const strict = plan(['compile', 'shared.json', '--out', 'strict', '--no-lint', '--strict']);
    expect(strict.status).toBe(1);
    expect(strict.stderr).toMatch(/error\[INV023\].*\n(.*\n)*1 error, 0 warnings\./u);
    expect(readdirSync(place)).toContain('lax');
    expect(readdirSync(place)).not.toContain('strict');
  });
});

test('--version has the release and the commit, and a bundle has only the release', {
  tags: ['exhaustive'],
}, () => {
  const version = plan(['--version']).stdout.trim();
  expect(version).toMatch(/^\d+\.\d+\.\d+$/u);
  // As `npm run build` writes it.
  writeFileSync(join(place, 'dist/commit'), '1d3da6353e10\n');
  expect(plan(['--version']).stdout).toBe(`${version}+1d3da6353e10\n`);
  plan(['compile', 'undeclared.json', '--out', 'versioned', '--no-lint']);
  const text = (path: string) => readFileSync(join(place, 'versioned', path), 'utf8');
  expect(JSON.parse(text('s-1/plan.json')).compiler).toBe(version);
  for (const page of ['README.md', 's-1/RUNBOOK.md', 's-1/RUNBOOK.html']) {
    expect(text(page).toLowerCase()).toContain(`generated by plan ${version}.`);
  }
  // A new version alone is no reason to review a script again.
  expect(text('s-1/1-prepare.sh')).not.toContain(version);
  const check = ['compile', 'undeclared.json', '--check', 'versioned'];
  expect(plan(check)).toMatchObject({ status: 0, stderr: '' });
  rmSync(join(place, 'dist/commit'));
  expect(plan(check)).toMatchObject({ status: 0, stderr: '' });
  const manifest = readFileSync(join(place, 'package.json'), 'utf8');
  writeFileSync(join(place, 'package.json'), manifest.replace(`"${version}"`, '"99.0.0"'));
  const other = plan(check);
  writeFileSync(join(place, 'package.json'), manifest);
  expect(other.status).toBe(1);
  expect(other.stderr).toContain(`error[BUN020]: versioned was compiled by an earlier release`);
  expect(other.stderr).toContain(`(${version}, `);
  expect(other.stderr).toContain('1 error, 0 warnings.');
});

describe('plan validate', () => {
  test('a valid inventory', () => {
    expect(plan(['validate', 'undeclared.json'])).toMatchObject({
      status: 0,
      stdout:
        'undeclared.json: valid; cluster acme, 5 server hosts, 1 client host\n' +
        'No losses declared: 5 servers, 3 are required for quorum\n',
      stderr: '',
    });
  });

  test('shows each problem with its source line and a caret', () => {
    const ran = plan(['validate', 'wrong.json']);
    expect(ran).toMatchObject({ status: 1, stdout: '' });
    expect(ran.stderr).toContain(
      'wrong.json:1:13: error[INV008]: cluster is "A"\n' +
        '  1 | {"cluster": "A",\n' +
        '    |             ^^^\n',
    );
    expect(ran.stderr).toMatch(
      /\n3 errors, 0 warnings\. Run "plan explain INV008" for details\.\n$/u,
    );
  });

  test('reports an intact quorum and an unknown --lost host, and --strict fails on a warning', () => {
    expect(plan(['validate', 'kept.json']).stderr).toContain('warning[INV034]');
    expect(plan(['validate', 'undeclared.json', '--lost', 's-1']).stdout).toMatch(
      /\nQuorum intact: 4 of 5 servers are up, 3 are required\n$/u,
    );
    expect(plan(['validate', 'undeclared.json', '--lost', 's-9']).stderr).toContain('INV042');
    expect(plan(['validate', 'alone.json']).status).toBe(0);
    expect(plan(['validate', 'alone.json', '--strict']).status).toBe(0);
    expect(plan(['validate', 'shared.json', '--strict']).status).toBe(1);
  });
});

describe('plan quorum', () => {
  test('reports a cluster without losses, with lost quorum and with intact quorum', () => {
    expect(plan(['quorum', 'undeclared.json']).stdout).toBe(
      'No losses declared: 5 servers, 3 are required for quorum\n' +
        'server hosts: s-1, s-2, s-3, s-4, s-5\n' +
        'The cluster tolerates the loss of 2 server hosts.\n',
    );
    const ran = plan(['quorum', 'undeclared.json', '--lost', 's-1,s-2,s-4']);
    expect(ran).toMatchObject({ status: 0, stderr: '' });
    expect(ran.stdout).toContain('lost: s-1, s-2, s-4\nalive: s-3, s-5\nrecovery host: s-3\n');
    expect(plan(['quorum', 'kept.json'])).toMatchObject({ status: 0, stderr: '' });
    expect(plan(['quorum', 'kept.json']).stdout).toMatch(
      /^Quorum intact(.*\n)*One more server failure would lose quorum\.\n$/u,
    );
  });

  test('prints JSON, even if no host is left', () => {
    const ran = plan(['quorum', 'alone.json', '--lost', 's-1', '--json']);
    expect(ran.status).toBe(0);
    expect(JSON.parse(ran.stdout)).toMatchObject({
      format: 'report/1',
      result: { verdict: 'lost', threshold: 1, alive: [], spare: null, recoveryHost: null },
    });
  });

  test('an invalid inventory has no quorum', () => {
    expect(plan(['quorum', 'wrong.json'])).toMatchObject({ status: 1, stdout: '' });
  });
});

describe('plan explain', () => {
  test('the list of codes', () => {
    const { status, stdout } = plan(['explain']);
    expect(status).toBe(0);
    expect(stdout.split('\n')).toHaveLength(Object.keys(codes).length + 1);
    expect(stdout).toContain('INV034   warning  the declared losses leave quorum intact\n');
  });

  test('accepts a code in any case, and prints text or JSON', () => {
    const ran = plan(['explain', 'inv034']);
    expect(ran.status).toBe(0);
    expect(ran.stdout).toMatch(/^INV034 \(warning\): the declared losses leave quorum intact/u);
    const { result } = JSON.parse(plan(['explain', 'inv034', '--json']).stdout);
    expect(result).toMatchObject({ code: 'INV034', severity: 'warning' });
  });

  test('searches titles, and prints the entry for one match or a list for several', () => {
    const one = plan(['explain', 'quorum']);
    expect(one).toMatchObject({ status: 0, stderr: '' });
    expect(one.stdout).toBe(plan(['explain', 'INV034']).stdout);
    const several = plan(['explain', 'Snapshot']);
    expect(several).toMatchObject({ status: 0, stderr: '' });
    expect(several.stdout).toMatch(
      /^INV\d+ .*\n(.*\n)*INV037 +error +snapshot source needs a path\n/u,
    );
  });

  test.each([
    ['quorum', 'INV034', 1],
    ['URL', 'INV016', 2],
  ])('--json gives an object for the word %s, however many titles have it', (word, code, count) => {
    const { result } = JSON.parse(plan(['explain', word, '--json']).stdout);
    expect(result).toMatchObject({ code, explain: expect.any(Array) });
    expect(result.matches).toHaveLength(count);
    expect(result.matches[0]).toEqual({ code, severity: result.severity, title: result.title });
  });

  test.each([
    ['INV43', 'INV043'],
    ['34', 'INV034'],
    ['INVO34', 'INV034'],
  ])('%s is unknown, and %s is suggested', (what, near) => {
    const ran = plan(['explain', what]);
    expect(ran.status).toBe(2);
    expect(ran.stderr).toContain(`"${what}" is neither a diagnostic code nor a file`);
    expect(ran.stderr).toContain(near);
  });
});

describe('--format', () => {
  test('json: a format version, and the end of each position', () => {
    const said = JSON.parse(plan(['validate', 'wrong.json', '--format', 'json']).stdout);
    expect(said).toMatchObject({ format: 'report/1', ok: false, result: null });
    expect(said.diagnostics[0]).toMatchObject({ line: 1, column: 13, endLine: 1, endColumn: 16 });
    expect(plan(['validate', 'wrong.json', '--json', '--format', 'sarif']).status).toBe(2);
  });

  test('github: a workflow command for each, its values escaped', () => {
    writeFileSync(join(place, 'a,b:c%.json'), wrong);
    const ran = plan(['validate', 'a,b:c%.json', '--format', 'github']);
    expect(ran).toMatchObject({ status: 1, stderr: '' });
    const lines = ran.stdout.trimEnd().split('\n');
    expect(lines).toHaveLength(3);
    expect(lines[0]).toBe(
      '::error file=a%2Cb%3Ac%25.json,line=1,col=13,endLine=1,endColumn=15,' +
        'title=INV008%3A cluster is "A"::cluster is "A"%0Awhy: It must be 1 to 40 lower-case ' +
        'letters, digits and hyphens, not starting or ending with a hyphen.%0Afix: Use the name from the ' +
        'running cluster. Other formats are not supported.',
    );
    const good = plan(['validate', 'alone.json', '--format', 'github']);
    expect(good.status).toBe(0);
    expect(good.stdout).toMatch(/^::notice file=alone\.json,.*\nalone\.json: valid/u);
  });

  test('sarif: one run, with the violated rules', () => {
    const ran = plan(['validate', 'wrong.json', '--format', 'sarif']);
    expect(ran).toMatchObject({ status: 1, stderr: '' });
    const log: Log = JSON.parse(ran.stdout);
    expect(log.version).toBe('2.1.0');
    const [run] = log.runs;
    const rules = run?.tool.driver.rules ?? [];
    expect(rules.map(({ id }) => id)).toEqual(['INV004', 'INV008', 'INV013']);
    for (const result of run?.results ?? []) {
      expect(rules[result.ruleIndex ?? -1]?.id).toBe(result.ruleId);
    }
    expect(run?.results?.[0]).toMatchObject({
      ruleId: 'INV008',
      level: 'error',
      locations: [
        {
          physicalLocation: {
            artifactLocation: { uri: 'wrong.json' },
            region: { startLine: 1, startColumn: 13, endLine: 1, endColumn: 16 },
          },
        },
      ],
    });
    const none: Log = JSON.parse(plan(['validate', 'undeclared.json', '--format', 'sarif']).stdout);
    expect(none.runs[0]?.results).toEqual([]);
  });

  test('sarif: a file that cannot be read has no region', () => {
    const log: Log = JSON.parse(plan(['validate', 'no where.json', '--format', 'sarif']).stdout);
    const [location] = log.runs[0]?.results?.[0]?.locations ?? [];
    expect(location).toEqual({
      physicalLocation: { artifactLocation: { uri: 'no%20where.json' } },
    });
  });
});

describe('colours', () => {
  const coloured = (env: Readonly<Record<string, string>>) => {
    // biome-ignore lint/suspicious/noControlCharactersInRegex: colour is made of them
    const sequence = /\u001b\[/u;
    return [
      sequence.test(plan(['validate', 'wrong.json'], { env }).stderr),
      sequence.test(plan(['validate', '--help'], { env }).stdout),
    ];
  };
  test.each<readonly [Readonly<Record<string, string>>, boolean]>([
    [{}, false],
    [{ FORCE_COLOR: '1' }, true],
    [{ FORCE_COLOR: '0' }, false],
    [{ FORCE_COLOR: '1', NO_COLOR: '1' }, false],
    [{ FORCE_COLOR: '1', TERM: 'dumb' }, true],
  ])('in a pipe with %j: %s', (env, want) => {
    expect(coloured(env)).toEqual([want, want]);
  });
});
