// Says which effects of each script cannot be undone. The script's header, dry run and confirmation prompt show this.

import type { Role } from '../../plan/ir.ts';
import type { PlanView } from './view.ts';

/**
 * Maps each kind of script to a sentence about its irreversible effects. For a script without an entry here, the
 * sentence is built from its `# Irreversible:` comments.
 */
export function listIrreversibleEffects({
  swarm,
}: PlanView): Readonly<Partial<Record<Role, string>>> {
  return {
    ...(swarm && {
      prepare:
        'docker swarm init --force-new-cluster, if the Swarm has lost quorum, which restarts every container on this host.',
    }),
    start:
      'any promotion, and starting the restored cluster: it accepts writes, which a rollback would lose.',
    remove:
      'the database nodes on that host and on every other lost host are dropped, along with any rows they had not yet replicated.',
    reattach: `promoting a database replica that was waiting for this host${swarm ? ', or replacing its Swarm node' : ''}.`,
    ...(swarm && {
      join: 'removing the old machine from the Swarm, and taking this machine out of any other Swarm.',
    }),
    'client-restart': 'promoting a database replica that was waiting for this host.',
    verify:
      'finishing a pending promotion changes where the subscriptions of the promoted node resume.',
    snapshot: 'removing old backups.',
    're-add':
      'deleting what a failed attempt has added. Without --target, instances whose data is missing on the recovery host are replaced, so their old disk can no longer be used.',
    promote:
      'a promoted instance accepts writes. Commits that only another instance has must then be copied by hand.',
    'verify-databases':
      'finishing a pending promotion changes where the subscriptions of the promoted node resume.',
  };
}
