// What the Postgres processes of the two survivors use, according to the kernel.

import { readFileSync } from 'node:fs';
import { join } from 'node:path';

function read(path: string): string {
  try {
    return readFileSync(path, 'utf8');
  } catch {
    return ''; // the process has ended
  }
}

const listProcesses = (directory: string): readonly string[] =>
  ['n1', 'n2'].flatMap((node) => {
    const [server = ''] = read(join(directory, node, 'postmaster.pid')).split('\n');
    return [server, ...read(`/proc/${server}/task/${server}/children`).split(' ').filter(Boolean)];
  });

/** The private memory of the largest process, in MB. */
export function measureMemory(directory: string): number {
  const getSize = (pid: string) =>
    Number(/RssAnon:\s+(\d+)/u.exec(read(`/proc/${pid}/status`))?.[1] ?? 0);
  return Math.max(...listProcesses(directory).map(getSize)) / 1024;
}

/** The CPU seconds so far, including those of sessions that have ended. */
export function measureCpu(directory: string): number {
  const ticks = listProcesses(directory).flatMap((pid) =>
    read(`/proc/${pid}/stat`).split(' ').slice(13, 17),
  );
  return ticks.reduce((sum, each) => sum + Number(each), 0) / 100;
}
