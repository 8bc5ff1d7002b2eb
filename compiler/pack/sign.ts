// Signs and verifies SHA256SUMS with ssh-keygen.

import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { ProcessOutput } from 'zx/core';
import { manifestName, signatureName } from '../bundle/manifest.ts';
import { failBecause, type Reason, type Result } from '../diagnostics/result.ts';
import { shell } from '../io/process.ts';

/** The namespace for ssh-keygen's signatures. It keeps a bundle's signature from being valid for any other purpose. */
const namespace = 'plan-bundle';

/** Signs the text of SHA256SUMS with an SSH key, and returns the signature. ssh-keygen may prompt for a passphrase. */
export function signManifest(
  manifest: string,
  key: string,
): Promise<Result<{ text: string }, Reason>> {
  return withTemporaryManifest(manifest, async (file, signatureFile) => {
    const ran = await shell({
      stdio: ['inherit', 'pipe', 'pipe'],
    })`ssh-keygen -Y sign -n ${namespace} -f ${key} ${file}`;
    const { valid, message } = readSshKeygenResult(ran);
    return valid ? { ok: true, text: readFileSync(signatureFile, 'utf8') } : failBecause(message);
  });
}

/** The result of running ssh-keygen. The field `ran` is false if the program could not be started, or was killed. */
export interface SignatureAnswer {
  readonly valid: boolean;
  readonly ran: boolean;
  readonly message: string;
}

/** Checks that a signature of SHA256SUMS is valid, and was made by the signer `identity`. */
export function checkSignature(
  manifest: string,
  signature: string,
  { allowed, identity }: { readonly allowed: string; readonly identity: string },
): Promise<SignatureAnswer> {
  return withTemporaryManifest(manifest, async (file, signatureFile) => {
    writeFileSync(signatureFile, signature);
    const names = ['-f', allowed, '-I', identity, '-n', namespace, '-s', signatureFile];
    return readSshKeygenResult(
      await shell({ timeout: '30s' })`ssh-keygen -Y verify ${names} <${file}`,
    );
  });
}

function readSshKeygenResult({ exitCode, signal, stdall }: ProcessOutput): SignatureAnswer {
  const output = stdall.trim().replaceAll(/\s*\n\s*/gu, '; ');
  if (signal !== null)
    return { valid: false, ran: false, message: `ssh-keygen was killed by ${signal}` };
  // These are the shell's statuses for a program that it cannot start.
  if (exitCode === 126 || exitCode === 127)
    return { valid: false, ran: false, message: `ssh-keygen cannot be run: ${output}` };
  return { valid: exitCode === 0, ran: true, message: output };
}

/** Writes SHA256SUMS to a temporary directory, calls `use` with the paths for it and its signature, and cleans up. */
async function withTemporaryManifest<Result>(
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
