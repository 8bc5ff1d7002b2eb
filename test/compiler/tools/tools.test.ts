// Tools for a bundle: which are found, what is refused, and what a warning says.

import { readFileSync, rmSync, symlinkSync, truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { serializePlan } from '../../../compiler/pipeline/assemble.ts';
import { withDigest } from '../../../compiler/plan/digest.ts';
import { readPlan } from '../../../compiler/plan/read.ts';
import { readElf } from '../../../compiler/tools/elf.ts';
import {
  findToolsListedInPlan,
  inspectTools,
  readToolFiles,
  toPlanToolEntries,
} from '../../../compiler/tools/inspect.ts';
import {
  detectVersion,
  isSupportedVersion,
  readEmbeddedVersion,
} from '../../../compiler/tools/version.ts';
import { unwrap } from '../../tools/unwrap.ts';
import { planOf } from '../inventories.ts';
import { commandHere, directoryOf, elsewhere, program, release } from './programs.ts';

async function codesOf(root: string): Promise<readonly string[]> {
  return (await inspectTools(root)).diagnostics.map(({ code }) => code);
}

describe('finding tools', () => {
  test.each([
    ['flat', { ...release }],
    ['a directory for each architecture', prefixed(`${elsewhere}/`)],
    ['as released', prefixed(`etcd-v3.6.8-linux-${elsewhere}/`)],
    ['a bundle of tools', prefixed(`tools/${elsewhere}/`)],
  ])('%s', async (_, files) => {
    const { tools, diagnostics } = unwrap(await inspectTools(directoryOf(files)));
    expect(diagnostics).toEqual([]);
    expect(
      tools.map(({ name, architecture, version, ran }) => [name, architecture, version, ran]),
    ).toEqual([
      ['etcd', elsewhere, '3.6.8', false],
      ['etcdctl', elsewhere, '3.6.8', false],
      ['etcdutl', elsewhere, '3.6.8', false],
    ]);
  });

  test('jq is found under its release file names, and other files are ignored', async () => {
    const jq = program('\0jq-1.8.1\0');
    const root = directoryOf({
      ...release,
      'jq-linux-arm64': jq,
      'README.md': 'text',
      'etcd-v3.6.8-linux-amd64.tar.gz': 'not read',
      'jq-macos-arm64': 'not read',
    });
    const { tools, diagnostics } = unwrap(await inspectTools(root));
    expect(diagnostics).toEqual([]);
    expect(tools.at(-1)).toMatchObject({ name: 'jq', version: '1.8.1' });
  });

  test('a directory that has ACE is accepted, and ACE is left out', async () => {
    const ace = program('build\t-ldflags="-s -w -X main.version=2.1.0"\n');
    const { tools } = unwrap(await inspectTools(directoryOf({ ...release, 'ace-2.1.0/ace': ace })));
    expect(tools).toEqual(expect.not.arrayContaining([expect.objectContaining({ name: 'ace' })]));
  });

  test('the same file twice counts once', async () => {
    expect(await codesOf(directoryOf({ ...release, 'again/etcd': release.etcd }))).toEqual([]);
  });

  test('a program for this machine is run once', async () => {
    const here = process.arch === 'arm64' ? 'arm64' : 'amd64';
    expect(await detectVersion('jq', here, commandHere('jq'))).toMatchObject({ ran: true });
  });
});

function prefixed(folder: string) {
  return Object.fromEntries(Object.entries(release).map(([name, bytes]) => [folder + name, bytes]));
}

describe('rejected tools', () => {
  test.each<readonly [string, string, Readonly<Record<string, string | Uint8Array>>]>([
    ['TOOL002', 'nothing is there', {}],
    ['TOOL002', 'one of three is missing', { etcd: release.etcd, etcdctl: release.etcdctl }],
    ['TOOL002', 'only jq', { jq: program('\x001.7.1\0') }],
    ['TOOL004', 'a script', { ...release, etcd: '#!/bin/sh\necho etcd Version: 3.6.8\n' }],
    ['TOOL004', 'a text', { ...release, etcd: 'etcd' }],
    ['TOOL004', 'cut off', { ...release, etcd: release.etcd.subarray(0, 80) }],
    ['TOOL004', 'another machine', { ...release, etcd: program(undefined, [], 'riscv64') }],
    [
      'TOOL005',
      'two releases',
      { ...release, 'b/etcd': program('\tgo.etcd.io/etcd/api/v3\tv3.6.9\n') },
    ],
    ['TOOL006', 'etcd 3.7', { ...release, etcd: program('\tgo.etcd.io/etcd/api/v3\tv3.7.0\n') }],
    ['TOOL006', 'etcd 3.5', { ...release, etcdutl: program('\tgo.etcd.io/etcd/api/v3\tv3.5.9\n') }],
    ['TOOL006', 'jq 1.5', { ...release, jq: program('\x001.5\0') }],
    ['TOOL007', 'no version', { ...release, etcd: program('nothing') }],
    ['TOOL007', 'two versions', { ...release, jq: program('\x001.6\x00\x001.7\0') }],
    ['TOOL007', 'it runs here and says nothing', { ...release, etcdctl: commandHere('true') }],
  ])('%s: %s', async (code, _, files) => {
    const { ok, diagnostics } = await inspectTools(directoryOf(files));
    expect(ok).toBe(false);
    expect(
      diagnostics.filter(({ severity }) => severity === 'error').map((each) => each.code),
    ).toEqual([code]);
  });

  test('TOOL001: no directory', async () => {
    expect(await codesOf('/nonexistent')).toEqual(['TOOL001']);
    expect(await codesOf(join(directoryOf({ file: '' }), 'file'))).toEqual(['TOOL001']);
  });

  test('TOOL003: symlinks are not followed, and files have a size limit', async () => {
    const root = directoryOf({ ...release });
    symlinkSync('etcd', join(root, 'jq'));
    const [found] = (await inspectTools(root)).diagnostics;
    expect(found).toMatchObject({
      code: 'TOOL003',
      what: 'jq cannot be used: it is a symbolic link',
    });
    rmSync(join(root, 'jq'));
    writeFileSync(join(root, 'jq'), '');
    truncateSync(join(root, 'jq'), 257 * 1024 * 1024);
    expect(await codesOf(root)).toEqual(['TOOL003']);
  });

  test('all problems are reported at once', async () => {
    expect(await codesOf(directoryOf({ etcd: 'text', etcdctl: '#!/bin/sh', jq: '' }))).toEqual([
      'TOOL004',
      'TOOL004',
      'TOOL004',
    ]);
  });
});

test('a dynamically linked program lists its loader and libraries', async () => {
  const bytes = program('', ['libjq.so.1', 'libc.so.6']);
  const needed = ['/lib/ld.so', 'libjq.so.1', 'libc.so.6'];
  expect(readElf(bytes)).toEqual({ ok: true, architecture: elsewhere, needed });
  const root = directoryOf({ ...release, jq: program('\x001.6\0', ['libc.so.6']) });
  const { tools, diagnostics } = unwrap(await inspectTools(root));
  expect(tools.length).toBe(4);
  expect(diagnostics.map(({ code, what }) => `${code} ${what}`)).toEqual([
    `TOOL008 jq for ${elsewhere} needs /lib/ld.so, libc.so.6`,
  ]);
});

test('a damaged file is never read beyond its end', () => {
  const bytes = program('', ['libjq.so.1']);
  for (let at = 0; at < bytes.length; at += 1) {
    expect(() => readElf(bytes.subarray(0, at))).not.toThrow();
    const damaged = Buffer.from(bytes);
    damaged[at] = 0xff;
    expect(() => readElf(damaged)).not.toThrow();
  }
});

test('versions', () => {
  expect(isSupportedVersion('etcd', '3.6.0')).toBe(true);
  expect(isSupportedVersion('etcd', '4.6.0')).toBe(false);
  expect(isSupportedVersion('jq', '1.10')).toBe(true);
  expect(isSupportedVersion('jq', '2.0')).toBe(true);
  const replaced = '\tdep\tgo.etcd.io/etcd/api/v3\tv3.6.5\n\t=>\t../api\t(devel)\t\n';
  expect(readEmbeddedVersion('etcdctl', program(replaced))).toBe('3.6.5');
});

describe('the plan and its tools', () => {
  const plan = planOf({ servers: ['alive', 'lost', 'lost'] });

  test('the tools of a plan must be next to it or one level up, and unchanged', async () => {
    const { tools } = unwrap(await inspectTools(directoryOf({ ...release })));
    const planned = toPlanToolEntries(tools);
    const root = directoryOf(prefixed(`tools/${elsewhere}/`));
    expect(findToolsListedInPlan(root, planned).diagnostics).toEqual([]);
    expect(findToolsListedInPlan(join(root, 'tools'), planned).diagnostics).toEqual([]);
    writeFileSync(join(root, `tools/${elsewhere}/etcd`), program('other'));
    expect(findToolsListedInPlan(root, planned).diagnostics.map(({ code }) => code)).toEqual([
      'TOOL009',
    ]);
    rmSync(join(root, `tools/${elsewhere}/etcd`));
    expect(findToolsListedInPlan(root, planned).diagnostics.map(({ code }) => code)).toEqual([
      'TOOL009',
    ]);
  });

  test('a file that changes after it was checked is not bundled', async () => {
    const root = directoryOf({ ...release });
    const { tools } = unwrap(await inspectTools(root));
    expect([...readToolFiles(tools)].map(({ path }) => path)).toContain(`tools/${elsewhere}/etcd`);
    writeFileSync(join(root, 'etcd'), program('other'));
    expect(() => [...readToolFiles(tools)]).toThrow('changed after it was inspected');
  });

  test('plan.json without tools does not mention them; tools out of order are refused', async () => {
    expect(serializePlan(plan)).not.toContain('"tools"');
    const tools = toPlanToolEntries(unwrap(await inspectTools(directoryOf({ ...release }))).tools);
    expect(readPlan(serializePlan(withDigest({ ...plan, tools })), 'plan.json').ok).toBe(true);
    const wrong = readPlan(
      serializePlan(withDigest({ ...plan, tools: [...tools].reverse() })),
      'plan.json',
    );
    expect(wrong.ok).toBe(false);
    expect(readPlan(serializePlan(withDigest({ ...plan, tools: [] })), 'plan.json').ok).toBe(false);
    // Another tool in the plan, with the old digest of the plan.
    expect(readPlan(serializePlan({ ...plan, tools }), 'plan.json').ok).toBe(false);
  });
});

test('a tool is bundled byte for byte', async () => {
  const root = directoryOf({ ...release });
  for (const { path, bytes, mode } of readToolFiles(unwrap(await inspectTools(root)).tools)) {
    expect(mode).toBe(0o755);
    expect(Buffer.from(bytes)).toEqual(readFileSync(join(root, path.split('/')[2] ?? '')));
  }
});
