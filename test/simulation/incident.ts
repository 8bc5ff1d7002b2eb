// Builds a seed's cluster and bundles, and causes its incident.

import { existsSync, mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { causeIncident, prepareCluster } from '../../compiler/drill/incident.ts';
import {
  changeWorld,
  connectSimulation,
  runOnHost,
  writeSimulationFile,
} from '../../compiler/drill/world.ts';
import { emitRecoverScript } from '../../compiler/emit/scripts/recover.ts';
import { createScriptEmitter } from '../../compiler/emit/scripts/script.ts';
import { loadTemplates, type Templates } from '../../compiler/emit/templates.ts';
import { emitTriageAndMonitoring } from '../../compiler/emit/triage.ts';
import { parseInventory } from '../../compiler/inventory/parse.ts';
import { serializePlan } from '../../compiler/pipeline/assemble.ts';
import { buildPlan } from '../../compiler/plan/build.ts';
import { memoize } from '../../compiler/text/memoize.ts';
import { recordFacts } from './facts.ts';
import { createInventory, type Scenario } from './scenario.ts';

const { WORLD_SHARED: shared = '' } = process.env;
if (shared === '') throw new Error('Start the simulation with test/simulation/run.sh.');
connectSimulation({ root: join(shared, 'world'), command: ['env'] });

/** Every machine sees this directory at the same path. */
export const sharedDirectory = shared;
export const bundlesDirectory = join(shared, 'bundles');

const templates = disableFunction(loadTemplates());

/** Where the operator keeps a copy of the first host's backup. */
export const offsiteBackup = join(bundlesDirectory, 'backup.tar');

/** The path of a script that recovers on this host, compiling its bundle if necessary. */
export function locateScript(scenario: Scenario, recoveryHost: string, script: string): string {
  const directory = join(bundlesDirectory, scenario.declaresFates ? recoveryHost : 'any');
  if (!existsSync(directory)) writeBundle(scenario, recoveryHost, directory);
  return join(directory, script);
}

/** Leaves out the documents and the checksums, which would take a third of a seed's time. */
function compileBundle(text: string) {
  const parsed = parseInventory(text, 'inventory.json');
  if (!parsed.ok) throw new Error(parsed.diagnostics.map(({ what }) => what).join('; '));
  const plan = buildPlan(parsed.inventory);
  return [
    { path: 'plan.json', text: serializePlan(plan) },
    { path: 'inventory.json', text },
    emitRecoverScript(plan, templates),
    ...emitTriageAndMonitoring(plan, templates),
    ...plan.scripts.map(createScriptEmitter(plan, templates).emit),
  ];
}

let editScript = (script: string, _path: string) => script;

/** Passes every script that is written from now on through a function. */
export function editScripts(edit: typeof editScript): void {
  editScript = edit;
}

const compileSharedBundle = memoize(compileBundle);

function writeBundle(scenario: Scenario, recoveryHost: string, directory: string): void {
  const compile =
    scenario.isHesitant && !scenario.declaresFates ? compileSharedBundle : compileBundle;
  for (const file of compile(JSON.stringify(createInventory(scenario, recoveryHost)))) {
    const path = join(directory, file.path);
    mkdirSync(dirname(path), { recursive: true });
    writeFileSync(
      path,
      path.endsWith('.sh')
        ? editScript(recordFacts(file.text, bundlesDirectory), file.path)
        : file.text,
    );
  }
}

/** Shows that the simulation finds a fault: DISABLE=block_unsafe_promotions makes that function do nothing. */
function disableFunction(original: Templates): Templates {
  const { DISABLE: name } = process.env;
  const edit = (library: string) => library.replace(`\n${name}() {\n`, '$&  return 0\n');
  const { swarm, systemd } = original.library;
  return { ...original, library: { swarm: edit(swarm), systemd: edit(systemd) } };
}

export function stageIncident(scenario: Scenario): void {
  const { firstHost, site, faults } = scenario;
  for (const name of ['world', 'memory', 'bundles']) {
    rmSync(join(shared, name), { recursive: true, force: true });
    mkdirSync(join(shared, name));
  }
  const plan = locateScript(scenario, firstHost, 'plan.json');
  changeWorld(
    `WORLD_VARIANT='${scenario.hasDatabase ? '' : 'no database'}'; build_cluster <(jq '.recovery.host = "${firstHost}"' ${plan}); write_to_clusters`,
  );
  for (const [name, value] of Object.entries(site)) writeSimulationFile(`state/${name}`, value);
  prepareCluster(scenario);
  if (scenario.hasFailedUpdate === true) changeWorld(`edit_database app '.state = "failed"'`);
  takePrecautions(scenario);
  causeIncident(scenario);

  writeSimulationFile('count', '0');
  writeSimulationFile('oversleep', '');
  for (const { kind, change, target, seconds } of faults) {
    writeSimulationFile(
      `before-change-${change}`,
      `load simulation; inject ${kind} ${target} ${seconds}`,
    );
  }
}

/** Takes a backup if the incident will call for one, and installs the start guard. */
function takePrecautions(scenario: Scenario): void {
  const { firstHost, condition, hosts } = scenario;
  const apply = (host: string, command: string) => {
    const [name, ...options] = command.split(' ');
    const script = locateScript(scenario, firstHost, `before/${name}.sh`);
    const { status, output } = runOnHost(host, `bash ${script} --apply ${options.join(' ')}`);
    if (status !== 0) throw new Error(`${name} failed on ${host}:\n${output}`);
  };
  for (const command of scenario.precautions ?? []) apply(firstHost, command);
  if (condition === 'damaged' || condition === 'new machine') {
    apply(firstHost, 'backup');
    changeWorld(
      `data_of ${firstHost}; cp -- "$DATA"/plan-recovery/snapshots/*.tar ${offsiteBackup}`,
    );
  }
  if (!scenario.hasStartGuard) return;
  for (const { id, mode, outcome } of hosts) {
    if (mode === 'server' && (outcome === 'alive' || outcome === 'returning'))
      apply(id, 'install-timer');
  }
  writeSimulationFile('state/start-guard', 'installed');
}
