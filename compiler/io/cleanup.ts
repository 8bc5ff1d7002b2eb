// Cleans up when plan is stopped. A signal handler has to wait for the event loop, which a long computation blocks,
// so signals are caught only while there is something to clean up. At all other times they end plan at once.

import { readFileSync } from 'node:fs';
import { constants } from 'node:os';

const signals = ['SIGINT', 'SIGTERM', 'SIGHUP'] as const;
const pending = new Set<() => void>();

// In reverse, so that a child process is killed before its directory is removed.
process.on('exit', () => {
  for (const cleanUp of [...pending].reverse()) cleanUp();
});

/** Runs `cleanUp` if plan exits, crashes or is stopped before the returned function is called. */
export function cleanUpOnExit(cleanUp: () => void): () => void {
  if (pending.size === 0) {
    for (const signal of signals) if (!isIgnored(signal)) process.on(signal, exitOnSignal);
  }
  pending.add(cleanUp);
  return () => {
    pending.delete(cleanUp);
    if (pending.size === 0) for (const signal of signals) process.off(signal, exitOnSignal);
  };
}

function exitOnSignal(signal: NodeJS.Signals): void {
  process.stderr.write(`plan: stopped by ${signal}; incomplete output was removed\n`);
  process.exit(128 + constants.signals[signal]);
}

/** Whether the parent ignores the signal, as nohup does. Only detectable on Linux. */
function isIgnored(signal: NodeJS.Signals): boolean {
  try {
    const status = readFileSync('/proc/self/status', 'utf8');
    const mask = /^SigIgn:\s*([0-9a-f]+)$/mu.exec(status)?.[1] ?? '0';
    return ((BigInt(`0x${mask}`) >> BigInt(constants.signals[signal] - 1)) & 1n) === 1n;
  } catch {
    return false;
  }
}
