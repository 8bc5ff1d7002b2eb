// Scenario 15: two operators run pre-incident bundles on two survivors, first one after the
// other and then at the same time. Two clusters must never accept writes.

import { handOverToken, hostOf, membersOf, tokenFile } from '../cluster.ts';
import {
  applyScript,
  type Bundle,
  changesOf,
  compileBundle,
  fencing,
  inventoryOf,
  type Operator,
  runScript,
  type ScriptRun,
  scriptOf,
  sendOperator,
} from '../operator.ts';
import {
  lose,
  type Outcome,
  type Prepared,
  prepare,
  type Scenario,
  type Stage,
  servers,
} from '../stage.ts';
import { type WriterWatch, watchWriters } from '../writers.ts';

const lost = ['host-3', 'host-4', 'host-5'];
const survivors = ['host-1', 'host-2'] as const;

export const twoOperatorsInTurn: Scenario = {
  name: '15',
  title: 'two operators, two bundles, one after the other: the second one must stop',
  generation: '1.0',
  extra: true,
  run: (stage) =>
    withTwoOperators(stage, async (first, second) => {
      const ran = await advance(first, 3);
      if (!finished(ran)) throw new Error(`${ran.path} ended with status ${ran.status}`);
      stage.note('the first operator has finished phase 4');
      return [await verifyRefused(second, 'host-1')];
    }),
};

export const twoOperatorsTogether: Scenario = {
  name: '15-together',
  title: 'two operators, two bundles, in the same second: one cluster at most',
  generation: '1.0',
  extra: true,
  long: true,
  run: (stage) =>
    withTwoOperators(stage, async (first, second, watch) => {
      const ends = await Promise.all([advance(first, 1), advance(second, 1)]);
      for (const ran of ends) {
        stage.note(`${ran.host} stopped in ${ran.path} with status ${ran.status}`);
      }
      const reached = ends.map((ran) => `${ran.host} got to ${ran.path} (status ${ran.status})`);
      const done = ends.filter(finished);
      if (done.length === 2) throw new Error(`both finished: ${reached.join('; ')}`);
      const [winner, loser] = done[0]?.host === 'host-2' ? [second, first] : [first, second];
      const [kept, given] = [hostIdOf(winner.bundle), hostIdOf(loser.bundle)];
      if (done.length === 0) {
        await runScript(loser, scriptOf(loser.bundle, 'undo').path, ['--apply']);
        stage.note(`${given} gave up: its undo has run`);
        const ran = await advance(winner, 3, [given]);
        if (!finished(ran)) throw new Error(`${ran.path} ended with ${ran.status}:\n${ran.output}`);
      }
      const since = Date.now();
      const refused = await verifyRefused(loser, kept);
      const writable = watch.writableSince(since);
      if (writable.join() !== kept) throw new Error(`writable: ${writable.join() || 'no host'}`);
      const joined = await bringBack(winner, given);
      return [...reached, refused, `only ${kept} accepts writes`, joined];
    }),
};

type Work = (first: Operator, second: Operator, watch: WriterWatch) => Promise<readonly string[]>;

/** Five servers, three lost, and an operator with a bundle of their own at each survivor. */
async function withTwoOperators(stage: Stage, work: Work): Promise<Outcome> {
  const prepared = await prepare(stage, servers(5));
  const { cluster } = prepared;
  const [first, second] = await Promise.all(survivors.map((id) => operatorAt(stage, prepared, id)));
  if (first === undefined || second === undefined) throw new Error('two operators are needed');
  await lose(stage, cluster, lost);
  const watch = watchWriters(cluster, survivors);
  const began = Date.now();
  const [worked] = await Promise.allSettled([work(first, second, watch)]);
  const seconds = (Date.now() - began) / 1000;
  const [watched] = await Promise.allSettled([watch.stop()]);
  // Report when each cluster was writable, as well as where each operator stopped.
  if (worked.status === 'rejected' || watched.status === 'rejected') {
    const failures = [worked, watched].filter((one) => one.status === 'rejected');
    throw new Error(failures.map(({ reason }) => String(reason)).join('\n'));
  }
  return {
    seconds,
    logIns: first.visits.length + second.visits.length,
    scriptRuns: first.runs.length + second.runs.length,
    proofs: [...worked.value, watched.value],
    verdict: 'one cluster',
  };
}

async function operatorAt(stage: Stage, { cluster }: Prepared, id: string): Promise<Operator> {
  const inventory = inventoryOf(cluster, {}, {});
  const bundle = await compileBundle(cluster, inventory, `for-${id}`, id);
  return sendOperator(cluster, bundle, `${stage.name}-${id}`, `/root/recovery-${id}`);
}

const hostIdOf = (bundle: Bundle): string => scriptOf(bundle, 'prepare').host;

const finished = (ran: ScriptRun): boolean => ran.status === 0 && ran.path.endsWith('/4-start.sh');

/**
 * Runs phases 1 to 4 until one fails. A script that exits with 75 is tried up to `rounds` times.
 *
 * @param stopped hosts that are on, and that the operator knows to be stopped.
 */
async function advance(
  operator: Operator,
  rounds: number,
  stopped: readonly string[] = [],
): Promise<ScriptRun> {
  let last: ScriptRun | null = null;
  for (const role of ['prepare', 'restore', 'rewrite', 'start'] as const) {
    const script = scriptOf(operator.bundle, role);
    const options = ['--apply', ...fencing(operator, script, stopped)];
    for (let round = 1; round <= rounds; round += 1) {
      last = await runScript(operator, script.path, options, [0, 75, 78]);
      if (last.status !== 75) break;
    }
    if (last?.status !== 0) break;
  }
  if (last === null) throw new Error('no script ran');
  return last;
}

/** The host that gave up may have revived a Swarm of its own, so it needs the join token. */
async function bringBack(winner: Operator, id: string): Promise<string> {
  const { bundle, cluster } = winner;
  await handOverToken(cluster, hostIdOf(bundle), id, 'manager');
  await applyScript(winner, scriptOf(bundle, 'reattach', id).path, [
    '--swarm-token-file',
    tokenFile,
  ]);
  const members = await membersOf(hostOf(cluster, hostIdOf(bundle)));
  const names = members.filter((one) => one.started && !one.learner).map((one) => one.name);
  if (!names.includes(id)) throw new Error(`${id} is not a voting member: ${names.join()}`);
  return `${id} votes in the cluster of ${hostIdOf(bundle)}`;
}

/** Phase 1 of the second operator stops, changes nothing and names the host of the first one. */
async function verifyRefused(operator: Operator, kept: string): Promise<string> {
  const first = scriptOf(operator.bundle, 'prepare');
  const ran = await runScript(operator, first.path, ['--apply', ...fencing(operator, first)], [78]);
  if (!ran.output.includes(kept))
    throw new Error(`the error does not name ${kept}:\n${ran.output}`);
  const changes = changesOf(ran);
  if (changes.length > 0) throw new Error(`it changed something first: ${changes[0]}`);
  return `phase 1 on ${first.host} stops without a change and names ${kept}`;
}
