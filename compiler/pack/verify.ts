// Verifies the checksums, digest and signature of a bundle directory or archive.

import { manifestName, signatureName } from '../bundle/manifest.ts';
import { isDirectory } from '../bundle/tree.ts';
import type { HostId } from '../cluster/hosts.ts';
import { createDiagnosticFactory, type Diagnostic } from '../diagnostics/diagnostic.ts';
import { type Report, reportCannotRun, reportProblems } from '../diagnostics/result.ts';
import {
  type CheckedBundle,
  checkBundleIntegrity,
  describeBundleProblem,
  describeMissingPlan,
} from './integrity.ts';
import { compareWithLock, type Lock } from './lock.ts';
import { type BundleScan, scanBundle } from './scan.ts';
import { checkSignature } from './sign.ts';

export interface VerifyRequest {
  /** The expected SHA-256 of SHA256SUMS. */
  readonly digest: string | null;
  /** The committed copy of bundle.lock that the bundle has to match. */
  readonly lock?: Lock;
  /** The expected signer: ssh-keygen's file of allowed signers, and one identity in that file. Null skips the check. */
  readonly signer: { readonly allowed: string; readonly identity: string } | null;
}

export interface Verified {
  readonly manifest: string;
  readonly files: number;
  /** The hosts whose scripts are included, and those whose scripts are omitted. */
  readonly hosts: readonly HostId[];
  readonly absent: readonly HostId[];
  readonly digest: 'as given' | 'not given';
  readonly signature: 'valid' | 'not checked' | 'none';
}

/** Verifies a bundle by recomputing the checksum of every file. An archive is read without being unpacked. */
export async function verifyBundle(
  target: string,
  request: VerifyRequest,
): Promise<Report<Verified>> {
  const scanned = await scanBundle(target, isDirectory(target) ? 'directory' : 'archive');
  if (!scanned.ok) {
    const what = `${target} cannot be read as a bundle: ${scanned.reason}`;
    return reportCannotRun([problem('BUN039', target, what)]);
  }
  const { scan } = scanned;
  const checked = checkBundleIntegrity(target, scan);
  if (!checked.ok) return reportCannotRun(checked.diagnostics);
  const { bundle } = checked;
  if (bundle.cluster === null) return reportCannotRun([describeMissingPlan(target)]);
  const signature = await listSignatureProblems(target, scan, request);
  if (signature.some(({ code }) => code === 'BUN043')) return reportCannotRun(signature);
  const problems = [
    ...listDigestProblems(target, bundle, request),
    ...(request.lock === undefined ? [] : compareWithLock(target, bundle, request.lock)),
    ...signature,
    ...bundle.findings.map((finding) => describeBundleProblem(finding, target)),
  ];
  if (problems.length > 0) return reportProblems(problems);
  const signed = scan.texts.has(signatureName);
  return {
    exit: 0,
    diagnostics: [],
    result: {
      manifest: bundle.manifest,
      files: bundle.sums.size - bundle.omitted.size + 1,
      hosts: bundle.present,
      absent: bundle.absent,
      digest: request.digest === null ? 'not given' : 'as given',
      signature: request.signer !== null ? 'valid' : signed ? 'not checked' : 'none',
    },
  };
}

/** Returns an error if the user has given a digest, and it differs from the SHA-256 of SHA256SUMS. */
function listDigestProblems(
  target: string,
  { manifest }: CheckedBundle,
  { digest }: VerifyRequest,
): readonly Diagnostic[] {
  if (digest === null || digest === manifest) return [];
  const what = `${manifestName} is sha256:${manifest}, not sha256:${digest}`;
  return [problem('BUN041', target, what)];
}

async function listSignatureProblems(
  target: string,
  { texts }: BundleScan,
  { signer }: VerifyRequest,
): Promise<readonly Diagnostic[]> {
  if (signer === null) return [];
  const signature = texts.get(signatureName);
  if (signature === undefined) return [problem('BUN042', target, 'it has no signature')];
  const answer = await checkSignature(texts.get(manifestName) ?? '', signature, signer);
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
    'The signature cannot be checked without ssh-keygen.',
    'Install the OpenSSH client, or verify with --digest alone.',
  ],
});
