// Runs scripts on a systemd cluster, adapts the operator to it, and checks the result of every recovery.

import assert from 'node:assert/strict';
import { appendFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { $ } from 'zx';
import {
  addOptions,
  formatStep,
  operate,
  type Step,
} from '../../../compiler/drill/operator/operator.ts';
import { createNextHostRule, finish, type Travel } from '../../../compiler/drill/operator/rules.ts';
import {
  getAddressOptions,
  type Host,
  hostOf,
  membersOf,
  memberWords,
  readKnown,
  serversOf,
  settleCluster,
  waitHealthy,
} from '../cluster.ts';
import { attempt, copyIn, powerCut, run, until } from '../machines.ts';
import type { SystemdCluster } from './cluster.ts';
import { unit } from './machines.ts';

/** One run of a scenario. */
export type Incident = {
  readonly cluster: SystemdCluster;
  /** The recovery host, then the two hosts that get lost. */
  readonly servers: readonly [Host, Host, Host];
  /** Keys that were written to etcd before the loss. */
  readonly keys: ReadonlyMap<string, string>;
  /** File that receives the output of every script. */
  readonly transcript: string;
  readonly note: (text: string) => void;
};

export const bundleOnHost = '/root/recovery';

const bundleOf = (cluster: SystemdCluster) => join(cluster.network.state.directory, 'bundle');

/** Compiles the bundle before the incident, and copies it to every host. Returns its directory. */
export async function compileBundle(cluster: SystemdCluster): Promise<string> {
  const inventory = {
    cluster: 'lab',
    orchestrator: 'systemd',
    recovery: { tools: { directory: '/opt/etcd' } },
    hosts: cluster.hosts.map(({ id, mode, machine }) => ({
      id,
      mode,
      addresses: [machine.address],
    })),
  };
  const file = join(cluster.network.state.directory, 'inventory.json');
  await writeFile(file, JSON.stringify(inventory));
  const cwd = fileURLToPath(new URL('../../../', import.meta.url));
  const options = ['--no-lint', '--out', bundleOf(cluster)];
  const other = process.env.PLAN_LAB_COMPILER;
  const cli =
    other === undefined ? ['test/tools/node', 'compiler/cli.ts'] : [process.execPath, other];
  await rm(bundleOf(cluster), { recursive: true, force: true });
  await $({ cwd, quiet: true })`${cli} compile ${file} ${options}`;
  for (const host of cluster.hosts) await copyBundle(cluster, host);
  return bundleOf(cluster);
}

export async function copyBundle(cluster: SystemdCluster, host: Host): Promise<void> {
  await copyIn(host.machine, bundleOf(cluster), '/root/recovery');
}

/** Runs a script of the bundle, checks its exit status and returns its output. */
export async function runScript(
  { transcript }: Incident,
  host: Host,
  commandLine: string,
  expectedStatus = 0,
): Promise<string> {
  const command = `cd ${bundleOnHost} && bash ${commandLine} 2>&1`;
  const { status, stdout, seconds } = await attempt(host.machine, ['bash', '-c', command]);
  const entry = `${host.id}# bash ${commandLine}\n${stdout}[exit ${status}, ${seconds} s]\n\n`;
  await appendFile(transcript, entry);
  assert.equal(status, expectedStatus, entry);
  return stdout;
}

/** Runs triage.sh on a host that has nothing wrong with it, so that every check must come to a result. */
export async function runTriage(
  incident: Incident,
  host: Host,
  expectedStatus: number,
): Promise<void> {
  const output = await runScript(incident, host, 'triage.sh --limit 30', expectedStatus);
  assert.doesNotMatch(output, /^UNKNOWN/mu);
}

export async function takeStep(incident: Incident, step: Step) {
  const host = hostOf(incident.cluster, step.host);
  const commandLine = formatStep(addOptions(step, '--yes', ...getAddressOptions(host)));
  return { host: host.id, status: 0, output: await runScript(incident, host, commandLine) };
}

/** After the first step, types only what recover.sh prints. Every command must succeed. Returns one run for each login. */
export async function followRecover(
  incident: Incident,
  first: Step,
  travel: Travel = ({ step }) => [step],
) {
  const runs: Awaited<ReturnType<typeof takeStep>>[] = [];
  const runStep = async (step: Step) => {
    const ran = await takeStep(incident, step);
    runs.push(ran);
    return ran;
  };
  await operate(
    { run: runStep, rules: [finish, createNextHostRule(travel)], maxCommands: 6 },
    first,
  );
  return runs;
}

/** Runs a script until it prints a text, freezes it there, and cuts the power. */
export async function cutPowerDuring(
  { transcript }: Incident,
  host: Host,
  commandLine: string,
  text: string,
): Promise<void> {
  const watcher = `exec 4< <(cd ${bundleOnHost} && exec setsid bash ${commandLine} 2>&1) 2>&1
    while IFS= read -r line <&4; do
      echo "$line"
      if [[ $line == *"$1"* ]]; then kill -STOP -- "-$!"; exit; fi
    done
    exit 1`;
  const { status, stdout } = await attempt(host.machine, ['bash', '-c', watcher, 'watch', text]);
  await powerCut(host.machine);
  await appendFile(transcript, `${host.id}# bash ${commandLine}\n${stdout}[power cut]\n\n`);
  assert.equal(status, 0, `the script exited before "${text}":\n${stdout}`);
}

export async function installTimers(incident: Incident): Promise<void> {
  for (const host of incident.servers) {
    await runScript(incident, host, 'before/install-timer.sh --apply');
  }
  await settleCluster(incident.cluster);
}

/** Cuts the power of two servers and waits until the third has no leader. */
export async function loseQuorum({ servers: [survivor, ...lost] }: Incident): Promise<void> {
  await Promise.all(lost.map((host) => powerCut(host.machine)));
  await until('the loss of quorum', 60, async () =>
    (await memberWords(survivor))?.leader === false ? true : null,
  );
}

/** Runs the final verification, then checks the cluster independently of the scripts. */
export async function verifyRecovery(incident: Incident): Promise<void> {
  await runScript(incident, incident.servers[0], 'recover.sh --yes');
  await assertRecovered(incident);
}

export async function assertRecovered({ cluster, servers, keys, note }: Incident): Promise<void> {
  await waitHealthy(cluster, servers[0]);
  for (const host of serversOf(cluster)) {
    const voters = (await membersOf(host)).filter((member) => !member.learner);
    assert.deepEqual(voters.map(({ name }) => name).sort(), ['host-1', 'host-2', 'host-3']);
    assert.deepEqual(await readKnown(host), keys, `the keys on ${host.id}`);
  }
  for (const { machine } of cluster.hosts) {
    const { stdout } = await run(machine, ['systemctl', 'show', unit]);
    assert.doesNotMatch(stdout, /^DropInPaths=.*plan-recovery/mu);
    assert.match(stdout, /^NeedDaemonReload=no$/mu);
    assert.match(stdout, /^UnitFileState=enabled$/mu);
  }
  note('three voting members, no key lost, every unit enabled and without temporary drop-ins');
}
