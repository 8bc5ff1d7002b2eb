// Runs the suites that do not use the fake world: the databases on recorded responses, and the backups on real etcd.
// Their tests run one at a time, and share one trace file and one switch.

import { spawnSync } from 'node:child_process';
import fs from 'node:fs';
import { join } from 'node:path';
import { type TestResult, workspace } from './workspace.ts';

const state = join(workspace, '..');

export function isOutsideWorld(path: string): boolean {
  return /^test\/(databases|backups)/u.test(path);
}

/** Runs a directory or a file, or only the test with this name, with one guard disabled or none. */
export function runOutside(path: string, name = '', guard = ''): readonly TestResult[] {
  fs.writeFileSync(join(state, 'outside.disabled'), `${guard}\n`);
  fs.writeFileSync(join(state, 'outside.guards'), '');
  const filter = name === '' ? '.' : `^${name.replace(/[^\w -]/gu, '.')}$`;
  const isBats = path.startsWith('test/backups');
  const [program = '', ...options] = isBats
    ? ['bash', 'test/backups/run.sh', '--filter', filter, path]
    : [
        'npx',
        'vitest',
        'run',
        '--config',
        'test/vitest.config.ts',
        '--reporter=tap-flat',
        '--no-file-parallelism',
        '--testNamePattern',
        filter,
        path,
      ];
  const { stdout } = spawnSync(program, options, {
    cwd: workspace,
    encoding: 'utf8',
    maxBuffer: Infinity,
  });
  fs.writeFileSync(join(state, 'last.tap'), stdout);

  // Each test starts its part of the trace with: @ FILE TAB NAME
  const parts = fs.readFileSync(join(state, 'outside.guards'), 'utf8').split(/^@ /mu).slice(1);
  const lines = stdout.replaceAll('\\#', '#').split('\n');
  return parts.flatMap((part) => {
    const [heading = '', ...stacks] = part.split('\n');
    const [file = '', title = ''] = heading.split('\t');
    const line = lines.find((each) => /^(not )?ok /u.test(each) && each.includes(title));
    if (line === undefined) return [];
    return {
      file: file.slice(workspace.length + 1),
      name: title,
      passed: line.startsWith('ok'),
      milliseconds: Number(/([\d.]+)ms$/u.exec(line)?.[1] ?? 0),
      triggered: [...new Set(stacks.join(' ').match(/\S+/gu))],
    };
  });
}
