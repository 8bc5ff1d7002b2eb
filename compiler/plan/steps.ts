// Turns the steps in plan.json into the commands to run for a given recovery host.

import type { Plan, Step } from './ir.ts';
import { getScriptPath, jobs } from './jobs.ts';

export interface Command extends Step {
  readonly target: string;
  /** The host on which the script runs. */
  readonly host: string;
  readonly path: string;
  /** The options that tell the script which hosts are involved. */
  readonly options: readonly string[];
}

/** Returns the servers that this bundle can use as the recovery host. */
export function listRecoveryHosts({ recovery, quorum }: Plan): readonly string[] {
  return recovery.host === null ? quorum.servers : [recovery.host];
}

/**
 * Returns the recovery host. If the bundle works with any server, returns the first server, which the documents use as
 * their example.
 */
export function getFirstRecoveryHost(plan: Plan): string {
  return listRecoveryHosts(plan)[0] as string;
}

/**
 * Lists the commands of a whole recovery, for a given recovery host. Each command says on which host it runs. In
 * recover.sh, choose_recovery_host_and_scripts applies the same rule.
 */
export function listCommands(
  plan: Plan,
  recoveryHost = getFirstRecoveryHost(plan),
): readonly Command[] {
  return plan.steps
    .filter(({ target }) => target !== recoveryHost)
    .map((step) => {
      const target = step.target ?? recoveryHost;
      const host = jobs[step.role].runsOn === 'target' ? target : recoveryHost;
      const options = [
        ...(target === host ? [] : ['--target', target]),
        ...(host === recoveryHost || plan.recovery.host !== null
          ? []
          : ['--recovery-host', recoveryHost]),
      ];
      return { ...step, target, host, path: getScriptPath(step.role, host), options };
    });
}

export function formatCommand({ path, options }: Pick<Command, 'path' | 'options'>): string {
  return [path, ...options].join(' ');
}
