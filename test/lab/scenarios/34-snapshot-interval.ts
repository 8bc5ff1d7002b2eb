// Scenario 34: what a short snapshot interval costs on a Swarm of 300 services.

import { type Cluster, controlPlaneImage, createCluster, hostOf } from '../cluster.ts';
import { run } from '../machines.ts';
import {
  lose,
  loseLeader,
  type Outcome,
  type Scenario,
  type Stage,
  servers,
  twoOfThree,
} from '../stage.ts';

export const snapshotInterval: Scenario = {
  name: '34',
  title: 'the cost of a short snapshot interval with 300 services, and the revival after it',
  generation: '1.0',
  extra: true,
  run: measureIntervals,
};

const runOnManager = (cluster: Cluster, commands: string) =>
  run(hostOf(cluster, 'host-1').machine, ['bash', '-ec', commands], { timeout: 900 });

/** No node suits them, so each has a task in the store, and none takes processor time. */
const createServices = `for n in $(seq 300); do
  docker service create --detach --no-resolve-image --name "s$n" --constraint node.labels.none==none \\
    --env "PADDING=$(head -c 1000 /dev/urandom | base64 -w 0)" ${controlPlaneImage}; done`;

const updateServices = `written() { sed -n 's/^wchar: //p' "/proc/$(</run/docker.pid)/io"; }
  before=$(written)
  for n in $(seq 100); do docker service update --detach --force "s$n" >/dev/null; done
  echo $((($(written) - before) / 100 / 1024))`;

async function measureIntervals(stage: Stage): Promise<Outcome> {
  const cluster = await createCluster(stage.network, stage.controlPlane, servers(3));
  await runOnManager(cluster, createServices);
  const proofs: string[] = [];
  for (const interval of [10_000, 1, 20, 5]) {
    await runOnManager(cluster, `docker swarm update --snapshot-interval ${interval}`);
    const { seconds, stdout } = await runOnManager(cluster, updateServices);
    proofs.push(
      `interval ${interval}: an update takes ${(seconds * 10).toFixed(0)} ms, and writes ${stdout.trim()} KiB`,
    );
  }
  await lose(stage, cluster, twoOfThree);
  await loseLeader(cluster);
  const { address } = hostOf(cluster, 'host-1').machine;
  const { seconds } = await runOnManager(
    cluster,
    `ss --kill --tcp state established 'sport = :2377' || true
    docker swarm init --force-new-cluster --advertise-addr ${address}`,
  );
  return { seconds, logIns: 1, scriptRuns: 0, verdict: 'revived', proofs };
}
