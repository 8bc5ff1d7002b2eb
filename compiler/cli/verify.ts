// `plan verify` checks the integrity of a bundle or archive.

import { Command } from 'commander';
import { reportCannotRun } from '../diagnostics/result.ts';
import { bundleInput, readInputText } from '../io/read.ts';
import type { Verified } from '../pack/verify.ts';
import { pluralize } from '../text/pluralize.ts';
import { setHelp } from './help.ts';
import {
  addOutputOptions,
  exitWithUsage,
  type OutputOptions,
  print,
  printReport,
} from './output.ts';

interface VerifyOptions extends OutputOptions {
  readonly digest?: string;
  readonly lock?: string;
  readonly allowedSigners?: string;
  readonly identity?: string;
}

export function verifyCommand(): Command {
  const command = new Command('verify')
    .description('Verify the checksums and signature of a bundle or archive.')
    .argument('<bundle>', 'bundle directory, or an archive from plan pack')
    .option('--digest <sha256>', 'expected SHA-256 of SHA256SUMS, as recorded at review')
    .option('--lock <file>', 'require the bundle that this committed copy of bundle.lock describes')
    .option(
      '--allowed-signers <file>',
      'require a signature by a key in this file (see ssh-keygen)',
    )
    .option('--identity <name>', 'expected signer in the allowed signers file');
  return setHelp(addOutputOptions(command).action(runVerifyCommand), {
    examples: {
      'plan verify recovery-packed/acme-host-1.tar.gz': 'verify every checksum without unpacking',
      'plan verify recovery --digest 3f1d...': 'also check that this is the reviewed bundle',
      'plan verify recovery --lock bundle.lock':
        'in CI: check that the committed file is up to date',
      'plan verify acme-all.tar.gz --allowed-signers signers --identity ops@example.com':
        'also check the signature',
    },
    exits: { 0: 'verification passed', 1: 'verification failed', 2: 'could not run' },
  });
}

async function runVerifyCommand(
  target: string,
  options: VerifyOptions,
  command: Command,
): Promise<void> {
  const { allowedSigners: allowed, identity } = options;
  // Accept the digest with or without the prefix that plan prints.
  const digest = options.digest?.toLowerCase().replace(/^sha256:/u, '') ?? null;
  if (digest !== null && !/^[0-9a-f]{64}$/u.test(digest)) {
    exitWithUsage(command, '--digest must be 64 hexadecimal digits');
  }
  if ((allowed === undefined) !== (identity === undefined)) {
    exitWithUsage(command, '--allowed-signers and --identity must be used together');
  }
  const signer = allowed === undefined || identity === undefined ? null : { allowed, identity };
  const { verifyBundle } = await import('../pack/verify.ts');
  const read =
    options.lock === undefined ? undefined : await readInputText(options.lock, bundleInput);
  const lock = read?.ok ? { lock: { file: String(options.lock), text: read.text } } : {};
  const verified =
    read?.ok === false
      ? reportCannotRun(read.diagnostics)
      : await verifyBundle(target, { digest, signer, ...lock });
  if ((await printReport(verified, options)) && verified.result !== null) {
    print(formatVerification(target, verified.result, options.lock));
  }
}

function formatVerification(target: string, result: Verified, lock?: string): string {
  const { files, hosts, absent, manifest, digest, signature } = result;
  const without = absent.length === 0 ? '' : `; not included: ${absent.join(', ')}`;
  const otherwise =
    lock === undefined ? 'compare it with the reviewed digest' : `as ${lock} describes`;
  const compare = digest === 'as given' ? 'as given' : otherwise;
  return [
    `${target}: ${pluralize(files, 'file')}, checksums match; scripts for ${hosts.join(', ')}${without}`,
    `SHA256SUMS sha256:${manifest} (${compare})`,
    ...(signature === 'none' ? [] : [`signature: ${signature}`]),
    '',
  ].join('\n');
}
