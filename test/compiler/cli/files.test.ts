// @module-tag slow
// What people name on the command line and in the environment: files that are none, directories that
// cannot be written, streams that end, signals. Never a stack trace, and quick.

import { type ChildProcess, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import {
  appendFileSync,
  chmodSync,
  copyFileSync,
  cpSync,
  existsSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { open } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { gzipSync } from 'node:zlib';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { quoteShellWord } from '../../../compiler/text/shell-quote.ts';
import { type Built, built, nodeOptions } from '../built.ts';
import { inventoryText, type World } from '../inventories.ts';

let place = '';
let cli = '';
let plan: Built['plan'];
const lost: World = { servers: ['alive', 'returning', 'returning'] };

beforeAll(() => {
  ({ place, cli, plan } = built());
  writeFileSync(join(place, 'inventory.json'), inventoryText(lost));
  writeFileSync(join(place, 'open.json'), inventoryText({ servers: ['-', '-', '-'] }));
  spawnSync('mkfifo', [join(place, 'fifo')]);
  plan(['compile', 'inventory.json', '--out', 'bundle', '--no-lint']);
});
afterAll(() => rmSync(place, { recursive: true }));

/** A command line of bash, in which "$@" is plan. */
function shell(script: string) {
  const began = performance.now();
  const ran = spawnSync('bash', ['-c', script, '_', process.execPath, ...nodeOptions, cli], {
    cwd: place,
    encoding: 'utf8',
    timeout: 300_000,
  });
  return { ...ran, seconds: (performance.now() - began) / 1000 };
}

/** In a namespace of its own, any user may mount. */
function shellWithOwnMounts(script: string) {
  return shell(`unshare --mount --map-root-user bash -c ${quoteShellWord(script)} _ "$@"`);
}

const stackTrace = /^\s+at .*[:(]\d+:\d+\)?$/mu;

describe('inputs that are not regular files', () => {
  const commands = [
    'compile F --out no --no-lint',
    'validate F',
    'quorum F',
    'emit F --out no --no-lint',
    'diff F F',
    'review bundle --known F',
    'init --from-hosts F --out no.json',
    'init --from-stack F --out no.json',
    'init --from https://127.0.0.1:1 --cacert F --out no.json',
    'choose F inventory.json',
    'record F',
    'explain F',
  ];
  const files = [
    'fifo',
    '/dev/zero',
    '/dev/null',
    '.',
    'fifo/x',
    '/nowhere',
    '/dev/tty0',
    'x'.repeat(300),
  ];

  test.each(commands)('plan %s', (command) => {
    // All at once: a pipe that nobody writes to takes 2 s.
    const runs = files.map((file, at) => {
      const line = command.replaceAll('F', `'${file}'`);
      return `{ "$@" ${line} >${at}.out 2>&1 </dev/null; echo "status $?" >>${at}.out; } &`;
    });
    const { seconds } = shell(`mkdir -p said; cd said; ln -sfn ../bundle ../inventory.json ../fifo .
      ${runs.join('\n')}\nwait`);
    expect(seconds).toBeLessThan(240); // a read that blocks never ends, and a busy machine takes a minute
    for (const [at, file] of files.entries()) {
      const said = readFileSync(join(place, 'said', `${at}.out`), 'utf8');
      expect(said, file).toMatch(/status 2$/mu);
      expect(said, file).not.toMatch(stackTrace);
      expect(said.length, file).toBeLessThan(2500);
    }
  });

  test('each is rejected with a reason', () => {
    const why = (file: string) => plan(['validate', file]).stderr;
    expect(why('fifo')).toContain('it is a pipe with no writer');
    expect(why('/dev/zero')).toContain('it is a device');
    expect(why('.')).toContain('it is a directory');
    expect(why('bundle')).toContain(
      'Specify a file in it: bundle/inventory.json or bundle/plan.json.',
    );
    writeFileSync(join(place, 'acme-all.tar.gz'), gzipSync('x'));
    expect(why('acme-all.tar.gz')).toContain('it is an archive; unpack it first');
    expect(why('x'.repeat(300))).toContain('the name is too long');
  });

  test('reads named pipes, standard input and process substitutions', () => {
    for (const line of [
      '"$@" validate - <inventory.json',
      'cat inventory.json | "$@" validate -',
      '(sleep 3; cat inventory.json) | "$@" validate -',
      'cat inventory.json | "$@" validate /dev/stdin',
      '"$@" validate <(cat inventory.json)',
      '(sleep 1; cat inventory.json >fifo) & "$@" validate fifo',
    ]) {
      const ran = shell(line);
      expect(ran.stdout, `${line} ${ran.stderr}`).toMatch(/: valid; cluster acme/u);
    }
    expect(
      plan(['validate', '-'], { input: readFileSync(join(place, 'inventory.json'), 'utf8') }),
    ).toMatchObject({ status: 0 });
    const wrong = shell('echo "{" | "$@" validate -');
    expect(wrong.stderr).toMatch(/^<stdin>:2:1: error\[INV001\]/u);
  });

  test('rejects more than 16 MiB, from a file or a pipe', () => {
    const ran = shell(
      'head -c 17000000 /dev/zero >large; "$@" validate large; "$@" validate - <large',
    );
    expect(ran.stderr.match(/it is larger than 16 MiB/gu)).toHaveLength(2);
    const piped = shell('cat /dev/zero | "$@" validate -');
    expect(piped.stderr).toContain('it is larger than 16 MiB');
    rmSync(join(place, 'large'));
  });
});

test.each<readonly [string, string, string]>([
  ['random bytes in base 64', 'head -c 7500000 /dev/urandom | base64 -w0', 'INV001'],
  ['brackets', "head -c 10000000 /dev/zero | tr '\\0' '['", 'INV014'],
  ['lines of brackets', "yes '}' | head -c 10000000", 'BUN019'],
  [
    'an array of numbers',
    "{ printf '[1'; yes ,1 | tr -d '\\n' | head -c 9999998; echo ']'; }",
    'BUN019',
  ],
  [
    'hosts',
    `{ printf '{"hosts":[{}'; yes ',{}' | tr -d '\\n' | head -c 9999987; echo ']}'; }`,
    'BUN019',
  ],
  [
    'unknown keys',
    `{ printf '{'; seq -f '"key%.0f":1,' 90000 | tr -d '\\n'; echo '"x":1}'; }`,
    'INV004',
  ],
  [
    'one long key',
    `{ printf '{"'; yes x | tr -d '\\n' | head -c 9999990; echo '":1}'; }`,
    'INV004',
  ],
  [
    'one long value',
    `{ printf '{"cluster":"'; yes x | tr -d '\\n' | head -c 9999980; echo '"}'; }`,
    'INV008',
  ],
  [
    'duplicate keys',
    `{ printf '{'; yes '"a":1,' | tr -d '\\n' | head -c 300000; echo '"a":1}'; }`,
    'INV003',
  ],
])('rejects 10 MB of invalid input: %s', (_, make, code) => {
  shell(`${make} >rubbish.json`);
  writeFileSync(
    join(place, 'peak.cjs'),
    "process.on('exit', () => require('fs').writeFileSync('peak.txt', String(process.resourceUsage().maxRSS)));",
  );
  // The test runner's larger young generation would count towards the peak.
  const { stderr, stdout } = shell(
    `unset NODE_OPTIONS; { time -p "$1" --require ./peak.cjs "\${*: -1}" validate rubbish.json; } 2>&1 >/dev/null | tee said.txt >&2; cat peak.txt`,
  );
  const [kib = 0] = stdout.split(' ').map(Number);
  const [, user = 0, system = 0] =
    /^user ([0-9.]+)\nsys ([0-9.]+)$/mu.exec(stderr)?.map(Number) ?? [];
  const seconds = user + system;
  expect(stderr).toContain(`[${code}]`);
  expect(stderr.length).toBeLessThan(100_000);
  expect(stderr).not.toMatch(stackTrace);
  expect(kib).toBeLessThan(300 * 1024);
  // 2 s of the processor; more on a slow one.
  expect(seconds).toBeGreaterThan(0);
  expect(seconds).toBeLessThan(6);
  if (process.env.PLAN_FIGURES)
    console.log(code, kib / 1024, 'MiB', seconds, 's', stderr.length, 'bytes');
});

test('prints at most 50 diagnostics, and counts the rest', () => {
  const keys = Object.fromEntries(Array.from({ length: 80 }, (_, n) => [`k${n}`, n]));
  writeFileSync(
    join(place, 'many.json'),
    JSON.stringify({ ...JSON.parse(inventoryText(lost)), ...keys }),
  );
  const text = plan(['validate', 'many.json']);
  expect(text.stderr.match(/error\[INV004\]/gu)).toHaveLength(50);
  expect(text.stderr).toMatch(/^\.\.\. and 30 more\n80 errors, 0 warnings\./mu);
  const said = JSON.parse(plan(['validate', 'many.json', '--json']).stdout);
  expect([said.diagnostics.length, said.more]).toEqual([50, 30]);
});

describe('operating system errors', () => {
  const refused = (line: string, want: RegExp) => {
    const ran = shell(line);
    expect(`${ran.stdout}${ran.stderr}`).toMatch(want);
    expect(ran.stderr).not.toMatch(stackTrace);
    return ran;
  };

  test('standard output is full', () => {
    const ran = refused(
      '"$@" schema >/dev/full',
      /RUN003\]: standard output cannot be written: no space left on device/u,
    );
    expect(ran.status).toBe(2);
    expect(refused('"$@" validate inventory.json >/dev/full', /RUN003/u).status).toBe(2);
    expect(refused('"$@" validate nowhere.json 2>/dev/full', /^$/u).status).toBe(2);
  });

  test('standard output is a closed pipe', () => {
    expect(refused('"$@" schema | true', /^$/u).status).toBe(0);
  });

  test('TMPDIR does not exist', { tags: ['exhaustive'] }, () => {
    const ran = shell('TMPDIR=/nowhere "$@" compile inventory.json --out tmpless');
    expect(ran.stderr).not.toMatch(stackTrace);
    expect(ran.status).toBe(0);
  });

  test('the current directory was removed', () => {
    refused('mkdir gone; cd gone; rmdir ../gone; "$@" validate x.json', /BUN001|RUN001/u);
    refused(
      'mkdir gone; cd gone; rmdir ../gone; "$@" compile "$OLDPWD/inventory.json" --out x',
      /RUN001|BUN005/u,
    );
  });

  test('the disk is full, or the directory is not writable', () => {
    const ran = shellWithOwnMounts(`set -e; mkdir small; mount -t tmpfs -o size=100k none small
      "$@" compile inventory.json --out small/out --no-lint || echo "status $?"; ls -A small; umount small`);
    expect(ran.stderr).toContain('error[BUN005]: the bundle cannot be written: ');
    expect(ran.stderr).toContain('no space left on device');
    expect(ran.stdout).toBe('status 2\n');
  });

  test('plan init leaves no partial inventory on a full disk', () => {
    const host = { id: 'h-1', peer_addresses: ['10.0.0.1'], etcd_mode: 'server' };
    writeFileSync(join(place, 'hosts.json'), JSON.stringify({ hosts: [host] }));
    const ran = shellWithOwnMounts(`set -e; mkdir tiny; mount -t tmpfs -o size=4k none tiny
      echo >tiny/fill; "$@" init --from-hosts hosts.json --out tiny/i.json || echo "status $?"; ls -A tiny; umount tiny`);
    expect(ran.stderr).toContain(
      'error[INIT005]: the inventory cannot be written: no space left on device',
    );
    expect(ran.stdout).toBe('status 2\nfill\n');
  });

  test.each(['', '--json', '--format=json'])('reports an internal error %s', (form) => {
    const folder = join(place, 'broken');
    cpSync(join(place, 'dist'), join(folder, 'dist'), { recursive: true });
    for (const name of ['templates', 'node_modules', 'package.json']) {
      if (!existsSync(join(folder, name)))
        spawnSync('ln', ['-s', join(place, name), join(folder, name)]);
    }
    for (const name of readdirSync(join(folder, 'dist'))) {
      if (!name.startsWith('validate-')) continue;
      const broken = 'export function validateInventoryFile() { throw new TypeError("oops"); }\n';
      writeFileSync(join(folder, 'dist', name), broken);
    }
    const args = ['validate', 'inventory.json', ...(form === '' ? [] : [form])];
    const ran = spawnSync(process.execPath, [join(folder, 'dist/cli.js'), ...args], {
      cwd: place,
      encoding: 'utf8',
    });
    expect(ran.status).toBe(2);
    expect(ran.stderr).toMatch(stackTrace);
    if (form === '') expect(ran.stderr).toMatch(/^plan: error\[RUN002\]: internal error: oops/u);
    else {
      const said = JSON.parse(ran.stdout);
      expect(said).toMatchObject({ ok: false, result: null, diagnostics: [{ code: 'RUN002' }] });
    }
  });

  test('unreadable templates are not reported as a bug, in text or JSON', () => {
    const folder = join(place, 'bare');
    cpSync(join(place, 'dist'), join(folder, 'dist'), { recursive: true });
    copyFileSync(join(place, 'package.json'), join(folder, 'package.json'));
    spawnSync('ln', ['-s', join(place, 'node_modules'), join(folder, 'node_modules')]);
    const args = ['compile', 'inventory.json', '--out', 'bare-out', '--no-lint', '--json'];
    const ran = spawnSync(process.execPath, [join(folder, 'dist/cli.js'), ...args], {
      cwd: place,
      encoding: 'utf8',
    });
    expect(JSON.parse(ran.stdout)).toMatchObject({ ok: false, diagnostics: [{ code: 'RUN001' }] });
    expect(ran.stderr).toBe('');
  });
});

describe('signals', () => {
  /** A compile that waits in ShellCheck. */
  async function waiting(out: string): Promise<ChildProcess & { said: () => string }> {
    const slow = join(place, 'slow');
    writeFileSync(
      slow,
      `#!/bin/sh\ncase "$1" in --version) echo 'version: 9';; *) sleep 30;; esac\n`,
    );
    chmodSync(slow, 0o755);
    const args = [cli, 'compile', 'inventory.json', '--out', out, '--shellcheck', slow];
    const child = spawn(process.execPath, args, { cwd: place, stdio: ['ignore', 'pipe', 'pipe'] });
    let text = '';
    child.stderr?.on('data', (chunk) => {
      text += chunk;
    });
    for (let tries = 0; tries < 300; tries += 1) {
      const [work] = hidden();
      if (
        work !== undefined &&
        readdirSync(join(place, work)).some((name) => name.startsWith('lint-'))
      )
        break;
      await pause(50);
    }
    return Object.assign(child, { said: () => text });
  }
  const hidden = () => readdirSync(place).filter((name) => name.startsWith('.plan-'));

  test.each([
    ['SIGINT', 130],
    ['SIGTERM', 143],
    ['SIGHUP', 129],
  ] as const)('%s: exit %d, says so and leaves nothing', async (signal, status) => {
    const child = await waiting('stopped');
    expect(hidden()).toHaveLength(1);
    child.kill(signal);
    expect((await once(child, 'close'))[0]).toBe(status);
    expect(child.said()).toContain(`plan: stopped by ${signal}`);
    expect(hidden()).toEqual([]);
    expect(existsSync(join(place, 'stopped'))).toBe(false);
  });

  // A caught signal would have to wait for the end of a computation, so none may be caught here.
  test.each([['diff', '.'], ['validate']])(
    'with nothing to clean up, SIGINT itself ends plan %s',
    async (...command) => {
      const pipe = join(place, `pipe-${command[0]}`);
      spawnSync('mkfifo', [pipe]);
      const child = spawn(process.execPath, [cli, ...command, pipe], { cwd: place });
      const writer = await open(pipe, 'w');
      child.kill('SIGINT');
      expect(await once(child, 'close')).toEqual([null, 'SIGINT']);
      await writer.close();
    },
  );

  test('the next run cleans up after a killed one, but a concurrent run does not', {
    tags: ['exhaustive'],
  }, async () => {
    const compile = ['compile', 'inventory.json', '--out', 'killed', '--no-lint'];
    const child = await waiting('killed');
    expect(plan(compile).status).toBe(0);
    expect(hidden()).toHaveLength(1);
    child.kill('SIGKILL');
    await once(child, 'close');
    expect(hidden()).toHaveLength(1);
    expect(plan(compile).status).toBe(0);
    expect(hidden()).toEqual([]);
  });

  test('boxes ticked and a note added while the linter runs are not lost', {
    tags: ['exhaustive'],
  }, async () => {
    plan(['compile', 'open.json', '--lost', 's-1,s-2', '--out', 'ticked', '--no-lint']);
    const slow = join(place, 'slower');
    writeFileSync(
      slow,
      `#!/bin/sh\ncase "$1" in --version) echo 'version: 9';; *) echo '- [x]' >>'${place}/ticked/RUNBOOK.md'; echo mine >'${place}/ticked/note.txt'; echo '{"comments":[]}';; esac\n`,
    );
    chmodSync(slow, 0o755);
    const ran = plan(['compile', 'inventory.json', '--out', 'ticked', '--shellcheck', slow]);
    expect(ran).toMatchObject({ status: 0, stderr: '' });
    expect(ran.stdout).toContain('the old one, which is now ticked.replaced-1');
    expect(readFileSync(join(place, 'ticked.replaced-1/RUNBOOK.md'), 'utf8')).toContain('- [x]');
    expect(readFileSync(join(place, 'ticked.replaced-1/note.txt'), 'utf8')).toBe('mine\n');
    expect(hidden()).toEqual([]);
  });
});

describe('options', () => {
  test('an empty --lost names no host, and an empty id in a list is ignored', () => {
    for (const empty of ['--lost=', '--lost=,']) {
      const ran = plan(['validate', 'open.json', empty]);
      expect(ran.status).toBe(0);
      expect(ran.stderr).toMatch(/^open.json: warning\[INV043\]: --lost names no host\n/u);
    }
    const ran = plan(['validate', 'open.json', '--lost', 's-1,, s-2']);
    expect(ran).toMatchObject({ status: 0, stderr: '' });
  });

  test('repeated --lost options accumulate', () => {
    const once = plan(['quorum', 'open.json', '--lost', 's-1,s-2', '--json']);
    const twice = plan(['quorum', 'open.json', '--lost', 's-1', '--lost', 's-2', '--json']);
    expect(JSON.parse(twice.stdout).result.lost).toEqual(['s-1', 's-2']);
    expect(twice.stdout).toBe(once.stdout);
  });

  test.each(['compile a', 'choose a b', 'emit a', 'pack a', 'init --from-hosts a'])(
    'plan %s: no directory is named "~"',
    (line) => {
      const ran = plan([...line.split(' '), '--out=~/recovery']);
      expect(ran.status).toBe(2);
      expect(ran.stderr).toContain('Write: --out ~/recovery or --out "$HOME/recovery"\n');
    },
  );

  test.each([
    ['choose a b --without='],
    ['compile open.json --no-lint --require-shellcheck'],
    ['compile open.json --no-lint --shellcheck x'],
    ['compile open.json --shellcheck x --no-lint'],
    ['emit bundle/plan.json --out no --no-lint --require-shellcheck'],
    ['compile open.json --out='],
    ['compile open.json --out a --out b'],
    ['compile open.json --check a --check b'],
    ['compile open.json --out --no-lint'],
    ['compile open.json --tools --strict'],
    ['compile open.json --lost --strict'],
    ['compile open.json --tools a --tools b'],
    ['compile '],
    ['diff bundle '],
    ['pack bundle --out a --out b'],
    ['verify bundle --digest='],
    ['init --from-hosts a --from-hosts b'],
    ['compile open.json --out a --diff'],
    ['compile open.json --diff'],
  ])('plan %s is a usage error', (line) => {
    const ran = plan(line.split(' '));
    expect(ran.status).toBe(2);
    expect(ran.stderr).toMatch(/^error: /u);
    expect(ran.stderr.split('\n').length).toBeLessThan(5);
  });
});

describe('--check --diff', () => {
  test('a unified diff that patch applies', { tags: ['exhaustive'] }, () => {
    plan(['compile', 'inventory.json', '--out', 'old', '--no-lint']);
    appendFileSync(join(place, 'old/note.txt'), 'mine\n');
    rmSync(join(place, 'old/recover.sh'));
    writeFileSync(
      join(place, 'new.json'),
      inventoryText({ ...lost, recovery: { tokenWindow: 20 } }),
    );
    const ran = plan(['compile', 'new.json', '--check', 'old', '--diff']);
    expect(ran.status).toBe(1);
    expect(ran.stderr).toContain('[BUN010]: recover.sh is missing');
    expect(ran.stdout).toContain('--- a/plan.json\n+++ b/plan.json\n');
    expect(ran.stdout).toContain('--- /dev/null\n+++ b/recover.sh\n');
    expect(ran.stdout).toContain('--- a/note.txt\n+++ /dev/null\n');
    expect(ran.stdout).toMatch(/^-.*"tokenWindow": 12/mu);
    expect(ran.stdout).toMatch(/^\+.*"tokenWindow": 20/mu);
    const patched = spawnSync('git', ['apply', '--directory=old', '-'], {
      cwd: place,
      input: ran.stdout,
    });
    expect(patched.status, String(patched.stderr)).toBe(0);
    for (const name of ['recover.sh']) chmodSync(join(place, 'old', name), 0o755);
    expect(plan(['compile', 'new.json', '--check', 'old']).stderr).toBe('');
    const said = JSON.parse(
      plan(['compile', 'inventory.json', '--check', 'old', '--diff', '--json']).stdout,
    );
    expect(said.diff).toContain('+++ b/plan.json');
  });
});

describe('a plan belongs to the inventory next to it', () => {
  test('rejects another inventory, but accepts its own with --lost', {
    tags: ['exhaustive'],
  }, () => {
    expect(
      plan(['compile', 'open.json', '--lost', 's-2,s-3', '--out', 'own', '--no-lint']).status,
    ).toBe(0);
    expect(plan(['emit', 'own/plan.json', '--out', 'again', '--no-lint'])).toMatchObject({
      status: 0,
      stderr: '',
    });
    cpSync(join(place, 'own'), join(place, 'foreign'), { recursive: true });
    writeFileSync(
      join(place, 'foreign/inventory.json'),
      inventoryText({ servers: ['-', '-', '-', '-', '-'] }),
    );
    const ran = plan(['emit', 'foreign/plan.json', '--out', 'no', '--no-lint']);
    expect(ran.status).toBe(1);
    expect(ran.stderr).toContain('foreign/inventory.json: error[PLAN008]');
    const noted = { ...JSON.parse(inventoryText({ servers: ['-', '-', '-'] })), notes: 'other' };
    writeFileSync(join(place, 'foreign/inventory.json'), JSON.stringify(noted));
    expect(plan(['emit', 'foreign/plan.json', '--out', 'no', '--no-lint']).stderr).toContain(
      'PLAN008',
    );
    writeFileSync(join(place, 'foreign/inventory.json'), 'no JSON');
    expect(plan(['emit', 'foreign/plan.json', '--out', 'no', '--no-lint']).stderr).toContain(
      'PLAN008',
    );
    expect(existsSync(join(place, 'no'))).toBe(false);
  });
});
