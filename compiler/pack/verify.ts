// Verifies the checksums, digest and signature of a bundle directory or archive.

import { lstatSync } from 'node:fs';
import { manifestName, signatureName } from '../bundle/bundle.ts';
import type { HostId } from '../cluster/hosts.ts';
import { createDiagnosticFactory, type Diagnostic } from '../diagnostics/diagnostic.ts';
import { getErrorMessage } from '../io/read.ts';
import { type CheckedBundle, checkIntegrity } from './integrity.ts';
import { type BundleScan, scanArchive, scanDirectory } from './scan.ts';
import { checkSignature } from './sign.ts';

export interface VerifyRequest {
  /** The expected SHA-256 of SHA256SUMS. */
  readonly digest: string | null;
  /** Who may have signed it: a file of allowed signers and one of its identities; or null. */
  readonly signer: { readonly allowed: string; readonly identity: string } | null;
}

/** `exit` is 0 on success, 1 if problems were found and 2 if the command could not run. */
export interface Verified {
  readonly exit: 0 | 1 | 2;
  readonly diagnostics: readonly Diagnostic[];
  readonly result: {
    readonly manifest: string;
    readonly files: number;
    /** The hosts whose scripts are included, and those whose scripts are omitted. */
    readonly hosts: readonly HostId[];
    readonly absent: readonly HostId[];
    readonly digest: 'as given' | 'not given';
    readonly signature: 'valid' | 'not checked' | 'none';
  } | null;
}

/** Recomputes every sum. Reads an archive without unpacking it. */
export async function verifyBundle(target: string, request: VerifyRequest): Promise<Verified> {
  let scan: BundleScan;
  try {
    const isFolder = lstatSync(target).isDirectory();
    scan = isFolder ? scanDirectory(target) : await scanArchive(target);
  } catch (error) {
    const what = `${target} cannot be read as a bundle: ${getErrorMessage(error)}`;
    return { exit: 2, diagnostics: [problem('BUN039', target, what)], result: null };
  }
  const { bundle, diagnostics } = checkIntegrity(target, scan);
  if (bundle === null) return { exit: 2, diagnostics, result: null };
  const signature = signatureProblems(target, scan, request);
  if (signature.some(({ code }) => code === 'BUN043')) {
    return { exit: 2, diagnostics: signature, result: null };
  }
  const found = [...digestProblems(target, bundle, request), ...signature, ...diagnostics];
  if (found.length > 0) return { exit: 1, diagnostics: found, result: null };
  const { manifest, paths, present, absent } = bundle;
  const signed = scan.texts.has(signatureName);
  return {
    exit: 0,
    diagnostics: [],
    result: {
      manifest,
      files: paths.length + 1,
      hosts: present,
      absent,
      digest: request.digest === null ? 'not given' : 'as given',
      signature: request.signer !== null ? 'valid' : signed ? 'not checked' : 'none',
    },
  };
}

function digestProblems(
  target: string,
  { manifest }: CheckedBundle,
  { digest }: VerifyRequest,
): readonly Diagnostic[] {
  if (digest === null || digest === manifest) return [];
  const what = `${manifestName} is sha256:${manifest}, not sha256:${digest}`;
  return [problem('BUN041', target, what)];
}

function signatureProblems(
  target: string,
  { texts }: BundleScan,
  { signer }: VerifyRequest,
): readonly Diagnostic[] {
  if (signer === null) return [];
  const signature = texts.get(signatureName);
  if (signature === undefined) return [problem('BUN042', target, 'it has no signature')];
  const answer = checkSignature(texts.get(manifestName) ?? '', signature, signer);
  if (answer.valid) return [];
  const what = `the signature is not valid for ${signer.identity}: ${answer.message}`;
  return [problem(answer.ran ? 'BUN042' : 'BUN043', target, answer.ran ? what : answer.message)];
}

const problem = createDiagnosticFactory({
  BUN039: [
    'Only bundles that are readable and safe to unpack can be verified.',
    'Specify a directory from "plan compile" or an archive from "plan pack".',
  ],
  BUN041: [
    'This is a different bundle from the reviewed one, or it has been modified.',
    'Do not use it. Copy the reviewed bundle again.',
  ],
  BUN042: [
    'The origin of the bundle cannot be confirmed.',
    'Do not use it. Ask for the signed bundle again, or correct the file of allowed signers.',
  ],
  BUN043: [
    'Without it the signature cannot be checked.',
    'Install the OpenSSH client, or verify with --digest alone.',
  ],
});
