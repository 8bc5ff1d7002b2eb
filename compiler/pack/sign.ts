// Signs and verifies SHA256SUMS with ssh-keygen.

import { spawnSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { manifestName, signatureName } from '../bundle/bundle.ts';

/** Prevents the signature from being reused for any other purpose. */
const namespace = 'plan-bundle';

/** Returns the signature or an error message. ssh-keygen may prompt for a passphrase. */
export function signManifest(manifest: string, key: string): { readonly text: string } | string {
  return inFolder((folder) => {
    const file = join(folder, manifestName);
    writeFileSync(file, manifest);
    const ran = keygen(['-Y', 'sign', '-n', namespace, '-f', key, file], null);
    if (!ran.ok) return ran.message;
    return { text: readFileSync(join(folder, signatureName), 'utf8') };
  });
}

/** `ran` is false if ssh-keygen could not be started. */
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
    const ran = keygen(['-Y', 'verify', ...names], manifest);
    return { valid: ran.ok, ran: ran.started, message: ran.message };
  });
}

/** With null input, stdin is inherited for the passphrase prompt. */
function keygen(argv: readonly string[], input: string | null) {
  const ran = spawnSync('ssh-keygen', argv, {
    encoding: 'utf8',
    ...(input === null ? { stdio: ['inherit', 'pipe', 'pipe'] } : { input, timeout: 30_000 }),
  });
  const words = `${ran.stderr ?? ''}${ran.stdout ?? ''}`
    .trim()
    .split(/\s*\n\s*/u)
    .join('; ');
  return {
    ok: ran.status === 0,
    started: ran.error === undefined,
    message: ran.error === undefined ? words : `ssh-keygen cannot be run: ${ran.error.message}`,
  };
}

function inFolder<Result>(use: (folder: string) => Result): Result {
  const folder = mkdtempSync(join(tmpdir(), 'plan-sign-'));
  try {
    return use(folder);
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}
