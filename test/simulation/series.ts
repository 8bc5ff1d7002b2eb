// Plays three incidents on one cluster, each with another recovery host and another bundle. No open finding may vanish,
// and no decision may outlive its incident.

import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { causeIncident, type Host, prepareCluster } from '../../compiler/drill/incident.ts';
import {
  checkNoSafetyViolation,
  checkNoShellErrors,
  checkNoWorkRemains,
  Finding,
} from '../../compiler/drill/invariants.ts';
import { listRules, type Notes } from '../../compiler/drill/operator/advice.ts';
import {
  createRecoverStep,
  operate,
  type Rule,
  type Step,
} from '../../compiler/drill/operator/operator.ts';
import { followPromotionAdvice } from '../../compiler/drill/operator/promotion-advice.ts';
import { changeWorld, type Result, runOnHost } from '../../compiler/drill/world.ts';
import { createRandom } from '../tools/random.ts';
import { checkFacts } from './facts.ts';
import { bundlesDirectory, offsiteBackup, stageIncident } from './incident.ts';
import { createScenario, type Scenario } from './scenario.ts';
import { formatCommand, getFirstOptions } from './simulate.ts';

const servers = ['host-1', 'host-10', 'host-2'];

/** Draws one incident of a series. The node with a replica is on the first two servers. */
export function drawIncident(seed: number, number: number): Scenario {
  const { pick, below, chance } = createRandom(seed);
  const firstHost = servers[(below('first host', 3) + number) % 3] ?? '';
  const others = servers.filter((id) => id !== firstHost);
  const keepsQuorum = chance(`quorum ${number}`, 30);
  const replaced = (keepsQuorum || chance(`disk ${number}`, 30)) && pick(`loss ${number}`, others);
  const hosts = servers.map((id): Host => {
    if (id === replaced) return { id, mode: 'server', outcome: 'replaced' };
    return { id, mode: 'server', outcome: id === firstHost || keepsQuorum ? 'alive' : 'returning' };
  });
  return {
    ...createScenario(seed, false),
    ...{ hosts, firstHost, bundleNumber: number, faults: [], rejoin: 'evidence' },
    condition: keepsQuorum ? 'quorum kept' : 'running',
    replica: {
      hosts: servers.slice(0, 2),
      history: !keepsQuorum && chance(`unsent ${number}`, 75) ? 'unsent' : 'none',
      isOperatorImpatient: chance(`impatient ${number}`, 75),
    },
    ...{ hasDatabase: true, hasRepository: false, hasFailedUpdate: false },
    ...{ declaresFates: false, hasStartGuard: false, formsOldQuorum: false },
  };
}

export async function simulateSeries(seed: number, print: (text: string) => void): Promise<string> {
  const { chance } = createRandom(seed);
  const open = new Set<string>();
  const closed = new Set<string>();
  const story: string[] = [];
  for (const number of [0, 1, 2]) {
    const incident = drawIncident(seed, number);
    print(`\n== Incident ${number + 1}: ${JSON.stringify(incident)}`);
    if (number === 0) stageIncident(incident);
    else stageNextIncident(incident);

    const { results, run, recoveryHost } = await recover(incident, print);
    checkDecisions(incident, results);
    for (const warning of results.flatMap(listWarnings)) open.add(warning);
    const last = results.at(-1) as Result;
    checkFindings(last, open, closed);

    const id = /--accept (\w+)$/mu.exec(last.output)?.[1];
    const accepts = id !== undefined && chance(`accept ${number}`, 50);
    story.push(`${incident.condition}, ${open.size} open${accepts ? ', accepted' : ''}`);
    if (!accepts) continue;
    const { status } = run(createRecoverStep(recoveryHost, `--accept ${id}`));
    if (status !== 0) throw new Finding(`--accept has ended with status ${status}`);
    for (const warning of open) closed.add(warning);
    open.clear();
  }
  return story.join('; ');
}

/** A month later. Meanwhile a new bundle has been deployed, and somebody has paused a Patroni, which is a risk. */
function stageNextIncident(incident: Scenario): void {
  rmSync(join(bundlesDirectory, 'any'), { recursive: true });
  changeWorld(`tick 2592000; put recovery ${incident.firstHost}; take cluster current old
    put "keys/$cluster/%patroni%app:n2%config" '{"pause":true}'`);
  prepareCluster({ ...incident, replica: null });
  causeIncident(incident);
}

async function recover(incident: Scenario, print: (text: string) => void) {
  const notes: Notes = { incident, backup: offsiteBackup, recoveryHost: incident.firstHost };
  const results: Result[] = [];
  function run(step: Step): Result {
    const commandLine = formatCommand(incident, notes, step);
    changeWorld(`visit ${step.host}; tick 15; write_to_clusters`);
    const result = runOnHost(step.host, commandLine);
    print(`\n${step.host}# ${commandLine}\n${result.output}(exit status ${result.status})`);
    checkNoSafetyViolation(false);
    checkNoShellErrors(result.output);
    checkFacts(bundlesDirectory);
    results.push(result);
    return result;
  }
  const takeDetour: Rule = (situation) => {
    const detour = followPromotionAdvice(notes, situation);
    return detour.length > 0 ? detour : undefined;
  };
  const first = createRecoverStep(incident.firstHost, getFirstOptions(incident));
  await operate({ run, rules: [takeDetour, ...listRules(notes)], maxCommands: 30 }, first);
  // While quorum holds, the previous recovery host leads again if it is up.
  const [, recoveryHost = incident.firstHost] =
    /^The recovery host is (\S+)/mu.exec(results.at(-1)?.output ?? '') ?? [];
  run(createRecoverStep(recoveryHost));
  checkNoWorkRemains(incident, recoveryHost);
  return { results, run, recoveryHost };
}

/** The data directories that a script has set aside, because they have commits that no other instance has. */
const listWarnings = ({ output }: Result): readonly string[] =>
  [...output.matchAll(/^WARNING: .* commits that its primary lacks: its data is in (.*)$/gmu)].map(
    ([, place = '']) => place,
  );

function checkFindings(last: Result, open: ReadonlySet<string>, closed: ReadonlySet<string>): void {
  for (const place of open) {
    if (last.status !== 3 || !last.output.includes(place))
      throw new Finding(`the warning about ${place} has vanished`);
  }
  for (const place of closed) {
    if (last.output.includes(place)) throw new Finding(`the warning about ${place} is back`);
  }
}

/** The operator has accepted nothing in this incident yet, and has given up only the hosts that it has destroyed. */
function checkDecisions({ hosts }: Scenario, results: readonly Result[]): void {
  if (results.some(({ output }) => output.includes('accepted: ')))
    throw new Finding('an acceptance has outlived its incident');
  const commands = results.flatMap(({ calls }) => calls.map(({ command }) => command)).join('\n');
  for (const { id } of hosts.filter(({ outcome }) => outcome !== 'replaced')) {
    if (new RegExp(`del \\S*/hosts/${id}$|\\b${id}=(replace|retire)`, 'mu').test(commands))
      throw new Finding(`${id} was given up, although it has kept its disk`);
  }
}
