// Collects the logs of systemd machines after a failure.

import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import { $ } from 'zx';
import { transcripts } from '../operator.ts';
import type { State } from '../state.ts';

/** Saves the machines' journals and Postgres logs next to a stage's transcripts, and returns the file. */
export async function saveJournals(stageName: string, state: State): Promise<string> {
  const file = join(transcripts, stageName, 'journals.txt');
  await mkdir(join(transcripts, stageName), { recursive: true });
  const machines = join(state.directory, 'machines');
  const shell = $({ quiet: true, nothrow: true });
  await shell`{
    tail -n 20 ${machines}/*.console.log
    journalctl --file ${`${machines}/*/root/var/log/journal/*/*.journal*`}
    find ${machines}/*/root/var/lib -path '*/pgdata/log/*' -exec tail -v -n 300 {} +
    tail -v -n 300 ${machines}/*/root/var/lib/pgedge-control-plane/plan-recovery/log
  } >${file}`;
  return file;
}
