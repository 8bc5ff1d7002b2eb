// `plan pack` creates archives for transfer to the hosts.

import { Command } from 'commander';
import type { Report } from '../diagnostics/result.ts';
import type { Packed } from '../pack/pack.ts';
import { pluralize } from '../text/pluralize.ts';
import { formatDeliveryCommands } from './delivery.ts';
import { setHelp } from './help.ts';
import { addOutputOptions, type OutputOptions, print, printReport } from './output.ts';
import { createProgressLine } from './progress.ts';

interface PackOptions extends OutputOptions {
  readonly out?: string;
  readonly sign?: string;
  readonly user?: string;
}

export function packCommand(): Command {
  const command = new Command('pack')
    .description('Pack a bundle into per-host archives and a complete one.')
    .argument('<directory>', 'bundle directory')
    .option('--out <directory>', 'write the archives to this directory (default: BUNDLE-packed)')
    .option('--sign <path>', 'sign SHA256SUMS with this SSH private key')
    .option(
      '--user <name>',
      'SSH login for the printed commands, which use sudo unless it is root',
    );
  return setHelp(addOutputOptions(command).action(runPackCommand), {
    examples: {
      'plan pack recovery': 'write recovery-packed/CLUSTER-HOST.tar.gz for each host',
      'plan pack recovery --user admin': 'print commands that log in as admin',
      'plan pack recovery --sign ~/.ssh/id_ed25519': 'include a signature in each archive',
    },
    exits: { 0: 'packed', 1: 'the bundle does not match its SHA256SUMS', 2: 'could not run' },
    remark:
      'Archives are reproducible. The archives of an earlier bundle are moved to a subdirectory, replaced-N.',
  });
}

async function runPackCommand(directory: string, options: PackOptions): Promise<void> {
  const line = createProgressLine();
  const { packBundle } = await import('../pack/pack.ts');
  const { out = null, sign: key = null } = options;
  let packed: Report<Packed>;
  try {
    packed = await packBundle(directory, { out, key, progress: line.show });
  } finally {
    line.clear();
  }
  if ((await printReport(packed, options)) && packed.result !== null)
    print(formatPackResult(packed.result, options.user ?? null));
}

/** Formats the list of archives, and the commands that verify the archives with only tar and coreutils. */
function formatPackResult(result: Packed, user: string | null): string {
  const { archives, folder, manifest, signed, replaced } = result;
  const [first] = archives;
  const name = first?.file.split('/').at(-1) ?? '';
  return [
    ...archives.map(({ file, host, files, bytes, state }) => {
      const size = `${(bytes / 1_000_000).toFixed(1)} MB`;
      return `${file}: ${host ?? 'all hosts'}, ${pluralize(files, 'file')}, ${size}, ${state}`;
    }),
    ...(replaced === null ? [] : [`moved the earlier archives to ${replaced}`]),
    `SHA256SUMS sha256:${manifest} (the same in every archive; compare it with the reviewed digest)`,
    ...(signed
      ? ['signed; check with: plan verify ARCHIVE --allowed-signers FILE --identity NAME']
      : []),
    '',
    'To unpack and verify an archive on its host:',
    `  tar -xzf ${name} && cd ${folder} && echo '${manifest}  SHA256SUMS' | sha256sum --check`,
    '  sha256sum --check --ignore-missing --quiet SHA256SUMS && echo checksums match',
    ...formatDeliveryCommands(result, user),
    '',
  ].join('\n');
}
