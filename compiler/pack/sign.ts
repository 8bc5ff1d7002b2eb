// Signs and verifies SHA256SUMS with ssh-keygen.

import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { ProcessOutput } from 'zx/core';
import { manifestName, signatureName } from '../bundle/manifest.ts';
import { failBecause, type Reason, type Result } from '../diagnostics/result.ts';
import { shell } from '../io/process.ts';

/** Prevents the signature from being reused for any other purpose. */
const namespace = 'plan-bundle';

/** ssh-keygen may prompt for a passphrase. */
export function signManifest(
  manifest: string,
  key: string,
): Promise<Result<{ text: string }, Reason>> {
  return inFolder(manifest, async (file, signatureFile) => {
    const ran = await shell({
      stdio: ['inherit', 'pipe', 'pipe'],
    })`ssh-keygen -Y sign -n ${namespace} -f ${key} ${file}`;
    const { valid, message } = readAnswer(ran);
    return valid ? { ok: true, text: readFileSync(signatureFile, 'utf8') } : failBecause(message);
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
): Promise<SignatureAnswer> {
  return inFolder(manifest, async (file, signatureFile) => {
    writeFileSync(signatureFile, signature);
    const names = ['-f', allowed, '-I', identity, '-n', namespace, '-s', signatureFile];
    return readAnswer(await shell({ timeout: '30s' })`ssh-keygen -Y verify ${names} <${file}`);
  });
}

function readAnswer({ exitCode, signal, stdall }: ProcessOutput): SignatureAnswer {
  const output = stdall.trim().replaceAll(/\s*\n\s*/gu, '; ');
  if (signal !== null)
    return { valid: false, ran: false, message: `ssh-keygen was killed by ${signal}` };
  // These are the shell's statuses for a program that it cannot start.
  if (exitCode === 126 || exitCode === 127)
    return { valid: false, ran: false, message: `ssh-keygen cannot be run: ${output}` };
  return { valid: exitCode === 0, ran: true, message: output };
}

async function inFolder<Result>(
  manifest: string,
  use: (file: string, signatureFile: string) => Promise<Result>,
): Promise<Result> {
  const folder = mkdtempSync(join(tmpdir(), 'plan-sign-'));
  try {
    writeFileSync(join(folder, manifestName), manifest);
    return await use(join(folder, manifestName), join(folder, signatureName));
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}
