// Declares the options of recover.sh: its own, and those that it passes on to the scripts of a recovery.

import type { Role } from '../../plan/ir.ts';
import { address, host, moved, waitFactor } from './job-options.ts';
import { type Option, option } from './option.ts';

interface OptionGroup {
  readonly title: string;
  readonly own: readonly Option[];
  /** The kinds of script whose options are listed in this section of the help. */
  readonly roles: readonly Role[];
}

const groups: readonly OptionGroup[] = [
  {
    title: 'Options for every run',
    own: [
      option('--yes', 'apply without asking'),
      option(
        '--status',
        'say what is done, what is left and what is next; check the databases once every host is back',
      ),
      option('--json', 'like --status, and print the result as JSON'),
      option('--verbose', 'also print every step and command'),
      waitFactor,
      option('--incident N', 'act only on recovery number N'),
      option(
        '--recovery-host HOST',
        'the server that restores quorum, if this script cannot find that out',
      ),
      option('--session DIRECTORY', 'for remote.sh: where its consent and the result are kept'),
    ],
    roles: [],
  },
  { title: 'Restoring quorum', own: [], roles: ['prepare'] },
  {
    title: 'Replacing hosts, even if the cluster has kept its quorum',
    own: [
      option(
        '--replace HOST,HOST',
        'on the recovery host: remove hosts whose disks are lost for good, for new machines to take their names. This cannot be undone',
      ),
      option('--retire HOST,HOST', 'like --replace, for hosts that no machine will replace'),
      option(
        '--return HOST,HOST',
        'on the recovery host: withdraw an earlier replace or retire of hosts that have not been removed yet',
      ),
      option(
        '--reattach HOST,HOST',
        'on the recovery host: drop the etcd membership of servers that are intact except for their etcd data',
      ),
      option(
        '--join HOST,HOST',
        'on the recovery host: join client hosts that have set their old credentials aside',
      ),
    ],
    roles: ['reattach', 'join'],
  },
  { title: 'New addresses', own: [host, address, moved], roles: [] },
  { title: 'Databases', own: [], roles: ['remove', 're-add', 'verify', 'promote'] },
];

/**
 * The options that recover.sh passes to the scripts by itself. The operator never needs them, so recover.sh does not
 * offer them.
 */
const internalFlags = [
  '--all',
  '--ask',
  '--finish-only',
  '--force-new-cluster',
  '--no-verification',
  '--quorum-intact',
  '--skip-rows',
  '--target',
];

/**
 * Returns the sections of recover.sh --help. An option that several scripts accept is listed only once, in the first
 * section that has it.
 */
export function groupRecoverOptions(optionsOf: Readonly<Record<Role, readonly Option[]>>) {
  const seen = new Set([
    ...internalFlags,
    ...groups.flatMap(({ own }) => own.map(({ flag }) => flag)),
  ]);
  const isFirst = ({ flag }: Option) => !seen.has(flag) && seen.add(flag);
  return groups.map(({ title, own, roles }) => ({
    title,
    options: [...own, ...roles.flatMap((role) => optionsOf[role]).filter(isFirst)],
  }));
}
