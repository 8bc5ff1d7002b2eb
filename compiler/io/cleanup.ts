// Cleans up when plan is stopped. Signals are caught only while there is something to clean up, and otherwise end plan
// at once. A permanent handler would delay Ctrl-C, because it cannot run during a long computation.

import { readFileSync } from 'node:fs';
import { constants } from 'node:os';

const signals = ['SIGINT', 'SIGTERM', 'SIGHUP'] as const;
const pending = new Set<() => void>();

// Clean up in reverse order, so that a child process is killed before its directory is removed.
process.on('exit', () => {
  for (const cleanUp of [...pending].reverse()) cleanUp();
});

/**
 * Registers `cleanUp` to run if plan exits, crashes or is stopped. Returns a function that cancels the registration.
 */
export function cleanUpOnExit(cleanUp: () => void): () => void {
  if (pending.size === 0) {
    for (const signal of signals) if (!isSignalIgnored(signal)) process.on(signal, exitOnSignal);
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

/** Whether plan was started with this signal ignored, as under nohup. This can be detected only on Linux. */
function isSignalIgnored(signal: NodeJS.Signals): boolean {
  try {
    const status = readFileSync('/proc/self/status', 'utf8');
    const mask = /^SigIgn:\s*([0-9a-f]+)$/mu.exec(status)?.[1] ?? '0';
    return ((BigInt(`0x${mask}`) >> BigInt(constants.signals[signal] - 1)) & 1n) === 1n;
  } catch {
    return false;
  }
}
