// `plan verify`: whether a bundle or an archive is what was compiled.

import { Command } from 'commander';
import type { Verified } from '../pack/verify.ts';
import { setHelp } from './help.ts';
import {
  exitWithUsage,
  type OutputOptions,
  outputOptions,
  pluralize,
  print,
  printReport,
} from './output.ts';

interface VerifyOptions extends OutputOptions {
  readonly digest?: string;
  readonly allowedSigners?: string;
  readonly identity?: string;
}

/** `plan verify` */
export function verifyCommand(): Command {
  const command = new Command('verify')
    .description('Verify a bundle, or an archive of plan pack, without unpacking it.')
    .argument('<bundle>', 'directory of a bundle, or a .tar.gz of plan pack')
    .option('--digest <sha256>', 'SHA256SUMS must have this SHA-256, such as the one on paper')
    .option('--allowed-signers <file>', 'it must be signed by a key in this file (see ssh-keygen)')
    .option('--identity <name>', 'the signer in that file');
  return setHelp(outputOptions(command).action(run), {
    examples: {
      'plan verify recovery-packed/acme-host-1.tar.gz': 'is every file as stated?',
      'plan verify recovery --digest 3f1d...': 'and is it the bundle that was reviewed?',
      'plan verify acme-all.tar.gz --allowed-signers signers --identity ops@example.com':
        'and who signed it?',
    },
    exits: { 0: 'as stated', 1: 'something differs', 2: 'could not run' },
  });
}

async function run(target: string, options: VerifyOptions, command: Command): Promise<void> {
  const { allowedSigners: allowed, identity } = options;
  // As plan prints it, and as other tools do.
  const digest = options.digest?.toLowerCase().replace(/^sha256:/u, '') ?? null;
  if (digest !== null && !/^[0-9a-f]{64}$/u.test(digest)) {
    exitWithUsage(command, '--digest is not a SHA-256 of 64 hexadecimal digits');
  }
  if ((allowed === undefined) !== (identity === undefined)) {
    exitWithUsage(command, '--allowed-signers and --identity are given together');
  }
  const signer = allowed === undefined || identity === undefined ? null : { allowed, identity };
  const { verifyBundle } = await import('../pack/verify.ts');
  const verified = await verifyBundle(target, { digest, signer });
  if ((await printReport(verified, options)) && verified.result !== null) {
    print(verifyWords(target, verified.result));
  }
}

function verifyWords(target: string, result: NonNullable<Verified['result']>): string {
  const { files, hosts, absent, manifest, digest, signature } = result;
  const without = absent.length === 0 ? '' : `; without those of ${absent.join(', ')}`;
  const compare = digest === 'as given' ? 'as given' : 'compare it with the one on paper';
  return [
    `${target}: ${pluralize(files, 'file')}, as stated; scripts of ${hosts.join(', ')}${without}`,
    `SHA256SUMS sha256:${manifest} (${compare})`,
    ...(signature === 'none' ? [] : [`signature: ${signature}`]),
    '',
  ].join('\n');
}
