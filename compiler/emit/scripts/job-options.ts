// Declares the command-line options of the scripts in `templates/scripts/`. Each script's table of options and its
// --help are generated from these declarations.

import type { Role } from '../../plan/ir.ts';
import { type Option, option } from './option.ts';
import type { PlanView } from './view.ts';

const acceptDivergence = option(
  '--accept-divergence DB,DB',
  'remove the lost nodes of these databases without first repairing the rows of the surviving nodes',
);
const allowUpgrade = option(
  '--allow-upgrade',
  'accept a Control Plane of a newer release than the backup or the cluster, which upgrades the data irreversibly',
);
const also = option('--also HOST,HOST', 'other hosts that are permanently lost');
const approve = option('--approve ID,ID', 'approve these choices of a repair plan');
const ask = option('--ask', 'ask on the terminal before changing rows');
const cancelTask = option(
  '--cancel-task DB,DB',
  'cancel a stuck operation of these databases, and update them even if a node has no primary',
);
const compare = option(
  '--compare DB,DB',
  'compare all tables of these databases, even if no node has missed anything',
);
const compareFor = option(
  '--compare-for N',
  'stop comparing a database after this many seconds (default: 600); the next run continues the comparison',
);
const connectAs = option(
  '--connect-as USER',
  'the database user for any supporting service whose spec names no user',
);
const dataLost = option(
  '--data-lost DB,DB',
  'the data of these databases on the recovery host is lost: drop those instances, and copy them again',
);
const deleteDatabase = option(
  '--delete-database DB,DB',
  'delete these databases if none of their nodes has survived',
);
const forceNewCluster = option(
  '--force-new-cluster',
  'the Swarm has lost its leader since the restore: make this host its only manager again',
);
export const host = option(
  '--host HOST',
  'which host this is, if it has moved or several run on this machine',
);
const noRepair = option(
  '--no-repair',
  'compare rows and report the differences, but change no rows',
);
const parallel = option('--parallel N', 'update this many databases at a time, instead of 4');
const rebuild = option(
  '--rebuild DB=NODE,...',
  'dump this node to a file, drop it, and copy it again from the most complete node',
);
const holdPromotions = option(
  '--hold-promotions',
  'compare the instances of every node before any is promoted, even if a partition is ruled out',
);
const recoveryHost = option(
  '--recovery-host HOST',
  'the server on which quorum was restored; not needed if the inventory names it',
);
const restoreDatabase = option(
  '--restore-database DB,DB',
  'if none of their nodes has survived, restore these databases from their backups',
);
const retire = option('--retire HOST,HOST', 'no machine will replace these hosts');
const skipRows = option('--skip-rows', 'in a dry run, read no application table');
const skipVerification = option(
  '--skip-verification DB,DB',
  'list these databases as NOT VERIFIED, without asking their instances',
);
const sourceOfTruth = option(
  '--source-of-truth DB=NODE,...',
  "for every table whose rows differ for no known reason, approve this node's version",
);
const swarmTokenFile = option(
  '--swarm-token-file FILE',
  "the join token, if this machine is not in the recovery host's Swarm; - to paste it",
);
export const address = option(
  '--address ADDRESS',
  "this machine's IP address, if it is not the one in the inventory",
);
export const moved = option('--moved HOST=ADDRESS,...', 'the new IP addresses of other hosts');
export const apply = option('--apply', 'make the changes');
export const waitFactor = option(
  '--wait-factor FACTOR',
  'multiply every time limit, for a slow disk or network',
);
const changes = option('--changes', 'only list the changes that this script can make');
const identity = option('--identity FILE', 'the age private key for an encrypted backup');
const skipSnapshot = option(
  '--skip-snapshot',
  'do not verify the snapshot in a large backup now; phase 1 verifies it during extraction',
);
const step = option('--step NAME', 'the step to take');

/** The options of check.sh, which writes the restore plan. Phase 1 accepts them too, and passes them on to check.sh. */
const restoreOptions = [
  option(
    '--fenced HOST,HOST',
    'confirm that these servers are off, and will stay off until phase 4 has finished',
  ),
  option(
    '--from FILE',
    "restore this backup instead of this host's data, losing every change made since; give the path of etcd/ to force the use of this host's data",
  ),
  identity,
  allowUpgrade,
  option(
    '--no-partition',
    'confirm that the absent servers did not keep running without this host, so nodes with replicas need not wait for them',
  ),
  holdPromotions,
  also,
  retire,
];

/** The options that affect a restore plan. Their values are recorded in the restore plan. */
export const planFlags = restoreOptions
  .map(({ flag }) => flag)
  .filter((flag) => flag !== '--fenced' && flag !== '--identity');

/** The options that every script in `templates/scripts/` accepts, in addition to its own. */
export const commonOptions: readonly Option[] = [
  address,
  moved,
  option('--incident N', 'act only on recovery number N; the backup scripts ignore it'),
  waitFactor,
  option('--verbose', 'also print every command; plan-recovery/log always has them'),
];

/** Returns the command-line options of each kind of script, without the options that all scripts accept. */
export function listOptionsByScript({
  swarm,
  before,
  repairsRows,
}: PlanView): Readonly<Record<Role, readonly Option[]>> {
  return {
    check: [
      ...restoreOptions,
      option('--json', 'print the restore plan as JSON, and all other output on standard error'),
      option('--skip-forecast', 'do not predict what happens to each database node'),
      skipSnapshot,
      option('--before JOB', 'for phases 2 to 4: make no plan, but run the guards of this job'),
      host,
    ],
    prepare: [
      ...restoreOptions,
      option(
        '--save-plan FILE',
        'save the restore plan instead of applying it, so that it can be approved',
      ),
      option(
        '--plan FILE',
        'apply exactly this restore plan, which has to be less than an hour old',
      ),
    ],
    'from-backup': [
      step,
      option('--from FILE', 'the backup to check'),
      identity,
      skipSnapshot,
      allowUpgrade,
      host,
    ],
    'new-swarm': [
      step,
      option('--reason TEXT', 'why a stack file is needed'),
      option(
        '--use-backup-files',
        'take the files that this machine lacks from the backup that is restored',
      ),
      allowUpgrade,
      host,
    ],
    'new-address': [step, host],
    restore: [changes],
    rewrite: [changes],
    start: [also, holdPromotions, ...(swarm ? [forceNewCluster] : []), changes],
    remove: [
      option('--target HOST', 'the host to remove'),
      also,
      retire,
      option(
        '--reattach HOST,HOST',
        'drop the etcd membership of these servers but keep their databases, because only their etcd data is bad',
      ),
      option(
        '--remove-running HOST,HOST',
        'drop the instances of these lost hosts even though their old machines are running',
      ),
      option('--quorum-intact', 'the cluster has kept its quorum, so phases 1 to 4 have not run'),
      approve,
      sourceOfTruth,
      noRepair,
      compareFor,
      ask,
      skipRows,
      acceptDivergence,
      rebuild,
      dataLost,
      restoreDatabase,
      deleteDatabase,
      cancelTask,
      connectAs,
      parallel,
    ],
    reattach: [...(swarm ? [swarmTokenFile] : []), recoveryHost],
    join: [...(swarm ? [swarmTokenFile] : []), allowUpgrade, recoveryHost],
    'client-swarm': [swarmTokenFile, recoveryHost],
    'client-restart': [recoveryHost],
    'client-clear': [...(swarm ? [swarmTokenFile] : []), recoveryHost],
    'client-join': [option('--target HOST', 'the client host to join'), allowUpgrade],
    clients: [],
    verify: [
      approve,
      option(
        '--accept ID,ID',
        'accept that a database needs repair or is at risk; the table of databases shows the ID',
      ),
      sourceOfTruth,
      noRepair,
      compareFor,
      ask,
      skipRows,
      compare,
      skipVerification,
    ],
    snapshot: [host],
    rehearse: [
      ...(before.recipients.length > 0
        ? [
            option(
              '--identity FILE',
              'also verify that this age private key decrypts the backup; - reads it from standard input',
            ),
          ]
        : []),
      host,
    ],
    'install-timer': [
      ...(swarm
        ? [
            option(
              '--quick-revival',
              'have the Swarm take a Raft snapshot every 5 entries, so that --force-new-cluster need not wait for an election',
            ),
          ]
        : []),
      option(
        '--remove',
        swarm
          ? 'remove the timers and their scripts, but keep the backups and the effect of --quick-revival'
          : 'remove the timers, the start guard and their scripts, but keep the backups',
      ),
      host,
    ],
    undo: [
      option(
        '--drop-writes-since-restore',
        'confirm that data which has been in use since the restore may be replaced',
      ),
      ...(!swarm
        ? [
            option(
              '--stopped INSTANCE,INSTANCE',
              'on the recovery host: confirm that these Postgres instances on other hosts are stopped and disabled',
            ),
          ]
        : []),
      host,
      option(
        '--recovery-host HOST',
        "roll back this host's part in the recovery on HOST, instead of in the latest recovery",
      ),
    ],
    're-add': [
      option('--target HOST', 'the host that has been replaced, if that is not the recovery host'),
      acceptDivergence,
      rebuild,
      dataLost,
      restoreDatabase,
      deleteDatabase,
      option('--all', 'add every host that has joined again, in the same update'),
      option('--writes-paused', 'applications have stopped writing, so do not close the new nodes'),
      option(
        '--skip-verification DB,DB',
        'list these databases as NOT VERIFIED, without querying their instances; their closed nodes stay closed',
      ),
      option(
        '--open-node DB=NODE,...',
        'open these new nodes to clients as they are, without completing or verifying them',
      ),
      approve,
      sourceOfTruth,
      noRepair,
      compareFor,
      ask,
      skipRows,
      option('--database DB,DB', 'add hosts to these databases only'),
      option(
        '--source-node NODE',
        'copy or restore this node, instead of the one that the script would choose',
      ),
      cancelTask,
      connectAs,
      parallel,
      option('--no-verification', 'leave the verification to the verify script'),
      host,
    ],
    promote: [
      option(
        '--promote NAME,NAME',
        'promote these databases without waiting for absent instances, or promote these instances',
      ),
      also,
      holdPromotions,
      option(
        '--finish-only',
        'only let the other nodes subscribe to nodes that are already promoted; lift no hold',
      ),
      host,
      recoveryHost,
    ],
    repair: [
      option('--database DB,DB', 'only these databases'),
      compare,
      compareFor,
      approve,
      sourceOfTruth,
      noRepair,
      option(
        '--accept-divergence DB,DB',
        'leave all differences of these databases as they are, for good',
      ),
      option(
        '--also HOST,HOST',
        'leave out the nodes of these lost hosts, and repair their commits that reached only some survivors',
      ),
      option('--rebuild DB=NODE,...', 'leave out this node, which is about to be rebuilt'),
      ask,
      ...(repairsRows
        ? [option('--undo REPAIR', 'restore the rows that this repair has changed')]
        : []),
      option('--json', 'print the plans as JSON, and all other output on standard error'),
      host,
      recoveryHost,
    ],
    'verify-databases': [
      option(
        '--database DB,DB',
        'the databases to verify, each of which has an instance on this host',
      ),
      approve,
      sourceOfTruth,
      noRepair,
      compareFor,
      ask,
      compare,
      skipVerification,
      host,
      recoveryHost,
    ],
  };
}
