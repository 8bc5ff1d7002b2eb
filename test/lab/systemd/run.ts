// Recovers clusters of real systemd machines. Usage: npm run lab:systemd [-- --all | SCENARIO...]

import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { buildTools } from '../../tools/build.ts';
import { hostOf, writeKnown } from '../cluster.ts';
import { dockerEngine } from '../engine/build.ts';
import { createNetwork } from '../machines.ts';
import { buildStandIn } from '../stand-in/build.ts';
import { cleanUp, clearLane, openState, type State, sweep } from '../state.ts';
import { createSystemdCluster } from './cluster.ts';
import { saveJournals } from './journals.ts';
import { installRequirements } from './machines.ts';
import { compileBundle } from './operator.ts';
import { defaultScenario, type Scenario, scenarios } from './scenarios.ts';

const transcripts = fileURLToPath(new URL('../../../.cache/lab/systemd/', import.meta.url));

function selectScenarios(): readonly Scenario[] {
  const options = { all: { type: 'boolean' } } as const;
  const { values, positionals } = parseArgs({ options, allowPositionals: true });
  if (values.all) return scenarios;
  return (positionals.length > 0 ? positionals : [defaultScenario]).map((name) => {
    const scenario = scenarios.find((each) => each.name === name);
    if (scenario !== undefined) return scenario;
    throw new Error(`unknown scenario ${name}; use ${scenarios.map((s) => s.name).join(', ')}`);
  });
}

async function runScenario(scenario: Scenario, state: State, binary: string): Promise<void> {
  const started = Date.now();
  const note = (text: string) =>
    console.log(`${scenario.name} ${((Date.now() - started) / 1000).toFixed(0)} s: ${text}`);
  const transcript = join(transcripts, `${scenario.name}.txt`);
  await writeFile(transcript, '');
  const engine = await dockerEngine('debian');
  const network = await createNetwork(state, await buildTools(), engine, false);
  const cluster = await createSystemdCluster(network, binary, scenario);
  const [first, second, third] = scenario.order ?? ['host-1', 'host-2', 'host-3'];
  const servers = [
    hostOf(cluster, first),
    hostOf(cluster, second),
    hostOf(cluster, third),
  ] as const;
  const keys = await writeKnown(servers[0], 'before', 100);
  note(
    `the cluster is up (${scenario.distribution}, ${scenario.ipv6 ? 'IPv6' : 'IPv4'}, ${network.cutKind})`,
  );
  await compileBundle(cluster);
  await scenario.run({ cluster, servers, keys, transcript, note });
}

const selected = selectScenarios();
await installRequirements();
const binary = process.env.PLAN_LAB_CONTROL_PLANE ?? (await buildStandIn());
console.log(`Control Plane: ${process.env.PLAN_LAB_CONTROL_PLANE ?? 'stand-in'}`);
await mkdir(transcripts, { recursive: true });
await sweep();
const state = await openState('systemd');
let interrupted: Promise<void> | undefined;
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) {
  process.on(signal, () => {
    interrupted ??= cleanUp(state).finally(() => process.exit(130));
  });
}
let failed = 0;
for (const scenario of selected) {
  try {
    await runScenario(scenario, state, binary);
  } catch (error) {
    await interrupted;
    failed += 1;
    console.log(`FAILED ${scenario.name}: ${error instanceof Error ? error.stack : error}`);
    const journals = await saveJournals(join('systemd', scenario.name), state);
    console.log(`The machines' journals are in ${journals}`);
  }
  await clearLane(state);
  await interrupted;
}
await cleanUp(state);
console.log(`systemd: ${selected.length - failed} passed, ${failed} failed`);
process.exit(failed === 0 ? 0 : 1);
