// Runs a drill: loads the bundle, simulates the incident, and judges the recovery.

import { createDiagnostic, type Diagnostic } from '../diagnostics/diagnostic.ts';
import { type Report, reportCannotRun } from '../diagnostics/result.ts';
import { getErrorMessage } from '../io/read.ts';
import { type DrillBundle, loadBundle } from './bundle.ts';
import type { Incident } from './incident.ts';
import { createLogDirectory, saveLogs } from './logs.ts';
import type { Situation } from './loss.ts';
import { findPartitionBlocker } from './loss.ts';
import { playDrill } from './play.ts';
import { openSandbox } from './sandbox.ts';
import { runInteractiveShells } from './shell.ts';
import { findShellError } from './shell-errors.ts';
import { chooseIncident, describeIncident, getBundleDirectory, setUpDrill } from './stage.ts';
import { formatVerdict, hasPassed, judgeDrill, type Verdict } from './verdict.ts';
import { readWorld } from './world.ts';

export interface DrillOptions {
  readonly situation: Situation;
  readonly play?: true;
  /** With `play`: recover with remote.sh, instead of logging in to each host. */
  readonly remote?: true;
  /** The hosts and zones to lose, from `--lost`. */
  readonly lost?: readonly string[];
  /** The directory for the hosts' logs. */
  readonly logs?: string;
}

const opening = `This is a drill. The scripts are your real ones, but the hosts, etcd, Docker, systemd and Postgres are simulated.
Nothing reaches your cluster, or this computer's services and data. Waits take no time here.`;

const closing = `A drill shows the procedure. Only the rehearsal proves that your backups can be restored, and only a real
cluster tests your network, your databases and how long a recovery takes. After a real one, follow manual/afterwards.md.`;

const otherRelease = `This bundle is from another release of plan, which this simulation may not support. That says nothing about a real
recovery. Compile its inventory.json again, and drill the new bundle.`;

export async function runDrill(
  path: string,
  options: DrillOptions,
  print: (text: string) => void,
): Promise<Report<Verdict>> {
  const sandbox = await openSandbox();
  if (!sandbox.ok) {
    return reportCannotRun([
      createDiagnostic('DRL001', 'plan', {
        what: `a drill cannot run here: ${sandbox.reason}`,
        why: 'It needs Linux with user namespaces, and bash, jq, openssl and util-linux.',
        remedy:
          'Install what is missing. If namespaces are refused, use sudo, a container with --privileged, or a Linux virtual machine.',
      }),
    ]);
  }
  try {
    const bundle = await loadBundle(path, options.lost ?? [], options.situation);
    if (!bundle.ok) return reportCannotRun(bundle.diagnostics);
    const incident = chooseIncident(bundle, options.situation);
    const refusal = options.situation === 'partition' ? findPartitionBlocker(incident, path) : null;
    if (refusal !== null) return reportCannotRun([refusal]);
    const blocker = options.logs === undefined ? null : createLogDirectory(options.logs);
    if (blocker !== null) return reportCannotRun([blocker]);
    const obstacle = startDrill(bundle, incident, options, print);
    if (obstacle !== null) return reportCannotRun([obstacle]);
    const verdict = await conductDrill(bundle, incident, options, print);
    const isInDoubt = !bundle.isCurrent && !hasPassed(verdict);
    print(`\n${formatVerdict(verdict)}\n\n${isInDoubt ? otherRelease : closing}\n`);
    if (options.logs !== undefined) {
      const saved = await saveLogs(bundle.plan.cluster.hosts, options.logs);
      if (!saved.ok) return reportCannotRun(saved.diagnostics);
      print(`\n${saved.message}\n`);
    }
    return { exit: hasPassed(verdict) ? 0 : 1, diagnostics: [], result: verdict };
  } finally {
    sandbox.close();
  }
}

/** Builds the simulated cluster, and causes the incident. Returns the obstacle if that fails, or else null. */
function startDrill(
  bundle: DrillBundle,
  incident: Incident,
  { logs }: DrillOptions,
  print: (text: string) => void,
): Diagnostic | null {
  const hint =
    logs === undefined
      ? 'To keep the logs for plan record, start the drill with --logs DIRECTORY.\n'
      : '';
  print(`${opening}\n${hint}Building the cluster...\n\n`);
  try {
    setUpDrill(bundle, incident);
    return null;
  } catch (error) {
    return createDiagnostic('DRL001', 'plan', {
      what: `the simulated cluster could not be built: ${getErrorMessage(error)}`,
      why: 'That says nothing about a real recovery.',
      remedy:
        'Correct that cause, or practise on a staging cluster: see practice.md in the manual.',
    });
  }
}

/** Lets the user or the scripted operator recover the cluster, and returns the verdict. */
async function conductDrill(
  bundle: DrillBundle,
  incident: Incident,
  { play, remote }: DrillOptions,
  print: (text: string) => void,
): Promise<Verdict> {
  const blockers: string[] = [];
  print(`${describeIncident(incident).join('\n')}\n`);
  if (play) {
    await playDrill(bundle, incident, remote === true, print).catch((error: unknown) =>
      blockers.push(`the scripted operator has stopped: ${getErrorMessage(error).split('\n')[0]}`),
    );
  } else {
    print('You are in the bundle. To read its runbook: more RUNBOOK.md\n');
    runInteractiveShells(incident, getBundleDirectory(bundle.plan), print);
    const error = findShellError(readWorld('screen'));
    if (error !== undefined) blockers.push(`a script has a bug: ${error}`);
  }
  const verdict = judgeDrill(incident);
  return { ...verdict, unfinished: [...blockers, ...verdict.unfinished] };
}
