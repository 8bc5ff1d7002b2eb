// Signs and verifies SHA256SUMS with ssh-keygen.

import { spawnSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { manifestName, signatureName } from '../bundle/bundle.ts';
import { failBecause, type Reason, type Result } from '../diagnostics/result.ts';

/** Prevents the signature from being reused for any other purpose. */
const namespace = 'plan-bundle';

/** ssh-keygen may prompt for a passphrase. */
export function signManifest(manifest: string, key: string): Result<{ text: string }, Reason> {
  return inFolder((folder) => {
    const file = join(folder, manifestName);
    writeFileSync(file, manifest);
    const { status, message } = runKeygen(['-Y', 'sign', '-n', namespace, '-f', key, file], null);
    if (status !== 0) return failBecause(message);
    return { ok: true, text: readFileSync(join(folder, signatureName), 'utf8') };
  });
}

/** `ran` is false if ssh-keygen could not be started, or was killed. */
export interface SignatureAnswer {
  readonly valid: boolean;
  readonly ran: boolean;
  readonly message: string;
}

/** Whether a signature of SHA256SUMS is valid, and by that identity. */
export function checkSignature(
  manifest: string,
  signature: string,
  { allowed, identity }: { readonly allowed: string; readonly identity: string },
): SignatureAnswer {
  return inFolder((folder) => {
    const file = join(folder, signatureName);
    writeFileSync(file, signature);
    const names = ['-f', allowed, '-I', identity, '-n', namespace, '-s', file];
    const { status, message } = runKeygen(['-Y', 'verify', ...names], manifest);
    return { valid: status === 0, ran: status !== null, message };
  });
}

/** With null input, stdin is inherited for the passphrase prompt. */
function runKeygen(argv: readonly string[], input: string | null) {
  const { status, signal, error, stdout, stderr } = spawnSync('ssh-keygen', argv, {
    encoding: 'utf8',
    ...(input === null ? { stdio: ['inherit', 'pipe', 'pipe'] } : { input, timeout: 30_000 }),
  });
  // An exit status outranks an error: ssh-keygen rejects a malformed signature without reading its
  // input, which Node may report as EPIPE.
  if (status !== null) {
    return { status, message: `${stderr}${stdout}`.trim().replaceAll(/\s*\n\s*/gu, '; ') };
  }
  const reason =
    error === undefined ? `was killed by ${signal}` : `cannot be run: ${error.message}`;
  return { status, message: `ssh-keygen ${reason}` };
}

function inFolder<Result>(use: (folder: string) => Result): Result {
  const folder = mkdtempSync(join(tmpdir(), 'plan-sign-'));
  try {
    return use(folder);
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}
