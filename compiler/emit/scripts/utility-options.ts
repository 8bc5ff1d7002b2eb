// Declares the options of triage.sh, set-up.sh and the scripts that save and serve images. Those of recover.sh are in
// recover-options.ts.

import { address, apply, host, waitFactor } from './job-options.ts';
import { type Option, option } from './option.ts';

const verbose = option('--verbose', 'print every command');
const hostOnMachine = option('--host HOST', 'which host this is, if several run on this machine');

export const triageOptions: readonly Option[] = [
  option('--json', 'print the result as JSON, and the report on standard error'),
  option(
    '--limit N',
    'wait up to N seconds for each request or check (default: 2 for the network, 25 for local checks)',
  ),
  option(
    '--deep DIR',
    "read a stopped member's revision from a copy of its data, in memory if DIR is omitted",
  ),
  option('--from FILE', 'also verify this backup'),
  option(
    '--identity FILE',
    'the age private key for an encrypted backup; - reads it from standard input',
  ),
  hostOnMachine,
  option('--compare', 'rank the hosts and backups in the given files by revision'),
  option('--without HOST,HOST', 'with --compare: exclude hosts whose data cannot be read'),
];

export const saveImagesOptions: readonly Option[] = [
  apply,
  option('--directory DIRECTORY', 'where to write the two files; the current directory by default'),
  verbose,
  waitFactor,
  hostOnMachine,
];

export const serveImagesOptions: readonly Option[] = [
  apply,
  option(
    '--directory DIRECTORY',
    'where images.tar and manifests.tar are; the current directory by default',
  ),
  option('--remove', 'stop serving, once your registry is back. The loaded images stay'),
  verbose,
  waitFactor,
  host,
  address,
];

export function listSetUpOptions(swarm: boolean): readonly Option[] {
  return [
    apply,
    ...(swarm
      ? [
          option(
            '--quick-revival',
            'on a manager: take a Raft snapshot every 5 entries, which shortens an outage by 10 to 20 s',
          ),
        ]
      : []),
    verbose,
    hostOnMachine,
  ];
}
