// Builds a seed's cluster and bundles, and causes its incident.

import { existsSync, mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { serializePlan } from '../../compiler/bundle/bundle.ts';
import { memoize } from '../../compiler/emit/memoize.ts';
import { emitRecover, emitTopLevelRecover } from '../../compiler/emit/scripts/recover.ts';
import { createScriptEmitter } from '../../compiler/emit/scripts/script.ts';
import { loadTemplates, type Templates } from '../../compiler/emit/templates.ts';
import { emitTriage } from '../../compiler/emit/triage.ts';
import { parseInventory } from '../../compiler/inventory/parse.ts';
import { buildPlans } from '../../compiler/pipeline/compile.ts';
import { createInventory, type Scenario } from './scenario.ts';
import { bundlesDirectory, changeWorld, resetWorld, runOnHost, writeWorld } from './world.ts';

const templates = disableFunction(loadTemplates());

/** Where the operator keeps a copy of the first host's backup. */
export const offsiteBackup = join(bundlesDirectory, 'backup.tar');

/**
 * The path of a script that recovers on this host, compiling its bundle if necessary. A bundle from before the
 * incident has a directory for each server, and one recover.sh above them.
 */
export function locateScript(scenario: Scenario, recoveryHost: string, script: string): string {
  const directory = join(bundlesDirectory, recoveryHost);
  const top = scenario.declaresFates ? directory : bundlesDirectory;
  if (!existsSync(directory)) writeBundle(scenario, recoveryHost, top);
  return join(existsSync(join(top, script)) ? top : directory, script);
}

/** Leaves out the documents and the checksums, which would take a third of a seed's time. */
function compileBundle(text: string) {
  const parsed = parseInventory(text, 'inventory.json');
  if (!parsed.ok) throw new Error(parsed.diagnostics.map(({ what }) => what).join('; '));
  return buildPlans(parsed.inventory).flatMap((plan) => {
    const isAlone = plan.quorum.verdict === 'lost';
    return [
      { path: 'plan.json', text: serializePlan(plan) },
      { path: 'inventory.json', text },
      emitRecover(plan, templates),
      ...emitTriage(plan, templates),
      ...plan.scripts.map(createScriptEmitter(plan, templates)),
      ...(isAlone ? [] : [{ ...emitTopLevelRecover(plan, templates), path: '../recover.sh' }]),
    ].map((file) => ({ ...file, path: join(isAlone ? '' : plan.recovery.host, file.path) }));
  });
}

const compileSharedBundle = memoize(compileBundle);

function writeBundle(scenario: Scenario, recoveryHost: string, directory: string): void {
  const compile =
    scenario.isHesitant && !scenario.declaresFates ? compileSharedBundle : compileBundle;
  for (const file of compile(JSON.stringify(createInventory(scenario, recoveryHost)))) {
    const path = join(directory, file.path);
    mkdirSync(dirname(path), { recursive: true });
    writeFileSync(path, file.text);
  }
}

/** Shows that the simulation finds a fault: DISABLE=hold_promotions makes that function do nothing. */
function disableFunction(original: Templates): Templates {
  const { DISABLE: name } = process.env;
  const edit = (library: string) => library.replace(`\n${name}() {\n`, '$&  return 0\n');
  const { swarm, systemd } = original.library;
  return { ...original, library: { swarm: edit(swarm), systemd: edit(systemd) } };
}

export function stageIncident(scenario: Scenario): void {
  const { firstHost, hosts, site, faults, replica } = scenario;
  resetWorld();
  const plan = locateScript(scenario, firstHost, 'plan.json');
  changeWorld(
    `WORLD_VARIANT='${scenario.hasDatabase ? '' : 'no database'}'; build_cluster ${plan}; write_to_clusters`,
  );
  for (const [name, value] of Object.entries(site)) writeWorld(`state/${name}`, value);
  for (const { id, fate } of hosts) writeWorld(`state/host/${id}/state`, fate);
  if (scenario.hasRepository) {
    changeWorld(
      `edit_database app '.spec.backup_config.repositories = [{id: "vault", type: "s3"}]'`,
    );
  }
  if (replica !== null) changeWorld(`add_replica ${replica.hosts.join(' ')}; write_to_clusters`);
  if (replica?.history === 'failover before backup')
    changeWorld('fail_over; start_instances; write_to_clusters');
  takePrecautions(scenario);

  const lastMoments = {
    none: ':',
    'failover before backup': ':',
    'failover after backup': 'fail_over; write_to_clusters',
    unsent: 'commit_row unsent',
    diverged: 'commit_row unsent; fail_over; write_to_clusters',
  }[replica?.history ?? 'none'];
  const incident = `${lastMoments}; cause_incident; start_instances`;
  const harm = {
    running: incident,
    rebooted: `${incident}; for host in $(hosts); do rebooted $host; done`,
    lagging: `switched_off ${firstHost}; write_to_clusters; ${incident}`,
    damaged: `${incident}; damage_data ${firstHost}; rebooted ${firstHost}`,
    'new machine': `${incident}; replaced ${firstHost}`,
    'quorum kept': [
      incident,
      ...hosts.filter(({ fate }) => fate === 'returning').map(({ id }) => `damage_data ${id}`),
    ].join('; '),
  }[scenario.condition];
  const moves = hosts.flatMap(({ id, newAddress }) =>
    newAddress === undefined ? [] : `switched_off ${id}; moved ${id} ${newAddress}; `,
  );
  changeWorld(`write_to_clusters; ${harm}; ${moves.join('')}settle_events`);

  writeWorld('count', '0');
  writeWorld('oversleep', '');
  for (const { kind, change, target, seconds } of faults) {
    writeWorld(`before-change-${change}`, `load simulation; inject ${kind} ${target} ${seconds}`);
  }
}

/** Takes a backup if the incident will call for one, and installs the start guard. */
function takePrecautions(scenario: Scenario): void {
  const { firstHost, condition, hosts } = scenario;
  const apply = (host: string, name: string) => {
    const script = locateScript(scenario, firstHost, `before/${name}-on-${host}.sh`);
    const { status, output } = runOnHost(host, `bash ${script} --apply`);
    if (status !== 0) throw new Error(`${name} failed on ${host}:\n${output}`);
  };
  if (condition === 'damaged' || condition === 'new machine') {
    apply(firstHost, 'snapshot');
    changeWorld(
      `data_of ${firstHost}; cp -- "$DATA"/plan-recovery/snapshots/*.tar ${offsiteBackup}`,
    );
  }
  if (!scenario.hasStartGuard) return;
  for (const { id, mode, fate } of hosts) {
    if (mode === 'server' && (fate === 'alive' || fate === 'returning')) apply(id, 'install-timer');
  }
  writeWorld('state/start-guard', 'installed');
}
