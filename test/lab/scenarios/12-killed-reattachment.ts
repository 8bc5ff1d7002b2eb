// Scenario 12: a reattachment killed at its worst moments (data set aside; configuration rewritten;
// service started), and one that finds a stale learner of itself in the member list.

import { type Cluster, etcdctl, hostOf, membersOf } from '../cluster.ts';
import { run, until } from '../machines.ts';
import { runUntil } from '../operator.ts';
import { loseAndRecover, type Scenario } from '../stage.ts';

/** A line of the log, after which the script is killed. */
const moments: readonly { readonly name: string; readonly after: RegExp }[] = [
  { name: 'its data were set aside', after: /run: mv -T -- etcd .*\n.+/ },
  { name: 'its configuration was rewritten', after: /run: mv -T -- \S+ generated\.config\.json/ },
  { name: 'its service was started', after: /waiting for (the )?API of /i },
];

export const killedReattachment: Scenario = {
  name: '12',
  title: 'a reattachment killed at its worst moments, and one that finds a stale learner',
  generation: '1.0',
  extra: true,
  run: async (stage) => {
    const killed: string[] = [];
    const outcome = await loseAndRecover(stage, {
      story: {
        before: async (script, operator) => {
          const { cluster } = operator;
          if (script.role !== 'reattach') return;
          if (script.host === 'host-2') {
            for (const moment of moments) {
              const running = await runUntil(operator, script.path, [], moment.after);
              await running.kill();
              await running.done;
              stage.note(`killed after ${moment.name}`);
              killed.push(`killed after ${moment.name}: finished by running it again`);
            }
            await killWhileJoining(cluster);
            killed.push('its Control Plane killed while it joins: finished by running it again');
            stage.note('its Control Plane was killed while it was joining');
          } else {
            const recovery = hostOf(cluster, 'host-1');
            const host = hostOf(cluster, script.host);
            const peer = `https://${host.machine.address}:${host.ports.etcdPeer}`;
            const add = ['member', 'add', host.id, '--learner', `--peer-urls=${peer}`];
            // etcd changes no members before its voters have been connected for 5 s.
            await until('that etcd takes a stale learner', 30, async () =>
              (await etcdctl(recovery, add)).status === 0 ? true : null,
            );
            const stale = (await membersOf(recovery)).filter((member) => !member.started);
            if (stale.length !== 1) throw new Error('no stale learner was made');
            stage.note('a stale learner with the peer address of host-3 is in the member list');
            killed.push('a stale learner of host-3: dropped by the script, which went on');
          }
        },
      },
    });
    return { ...outcome, proofs: [...killed, ...outcome.proofs] };
  },
};

/** Kills the container of host-2 as soon as its member entry is there, whatever its state. */
async function killWhileJoining(cluster: Cluster): Promise<void> {
  const [recovery, host] = [hostOf(cluster, 'host-1'), hostOf(cluster, 'host-2')];
  await until('the member entry of host-2', 60, async () =>
    (await membersOf(recovery)).length > 1 ? true : null,
  );
  const filter = `label=com.docker.swarm.service.name=${host.service}`;
  const kill = `docker ps --quiet --filter '${filter}' | xargs --no-run-if-empty docker kill`;
  await run(host.machine, ['sh', '-c', kill]);
}
