// `recover.sh --status` gives the same next step on every running host, and that is what recover.sh then does.

import { checkNoShellErrors, Finding } from '../../compiler/drill/invariants.ts';
import { getClosingLine } from '../../compiler/drill/operator/rules.ts';
import {
  listSimulationDirectory,
  type Result,
  readHost,
  runOnTerminal,
} from '../../compiler/drill/world.ts';
import { listOldClusterHosts } from './old-quorum.ts';

interface Status extends Result {
  readonly host: string;
  /** The host that its last line sends the operator to, or `finished`. Any other advice has none. */
  readonly next: string | undefined;
}

function findNext(output: string): string | undefined {
  const line = getClosingLine(output);
  if (line.startsWith('The recovery is finished')) return 'finished';
  return /^Next: (?:Log in to|here on) ([^\s,]+)/u.exec(line)?.[1];
}

/** No other host can know that this machine has no disk, or that a client host has been visited already. */
const hasOwnKnowledge = ({ output }: Result) =>
  /contains no credentials|stays stopped until its data has been checked there/u.test(output);

/** Powering it on is enough for the others to count it as back. */
const isClientOff = (host = '') =>
  readHost(host, 'mode') === 'client' && readHost(host, 'power') !== 'on';

async function askForStatus(host: string, commandLine: string): Promise<Status> {
  const result = await runOnTerminal(host, commandLine, (screen) => {
    if (/(\]|Type \S+): $/u.test(screen)) throw new Finding(`--status asks: ${screen}`);
    return undefined;
  });
  const { status, output, calls } = result;
  const fail = (fault: string) => new Finding(`--status on ${host} ${fault}: ${output}`);
  checkNoShellErrors(output);
  if (calls.some(({ isChange }) => isChange)) throw fail('changes something');
  if (/dry run$/mu.test(output)) throw fail('prints a dry run');
  if (/^ERROR/mu.test(output) && ![69, 75].includes(status)) throw fail('reports an error');
  if (/^Next.*\n./mu.test(output)) throw fail('has a next step that is not its last line');
  return { ...result, host, next: findNext(output) };
}

const listRecoveryFiles = (host: string, folder = '') =>
  listSimulationDirectory(`disk/${host}${readHost(host, 'data')}/plan-recovery/${folder}`);

/** Holds what one host says against the world. */
function checkStory({ host, output, next }: Status, hosts: readonly string[]): void {
  const fail = (fault: string) => new Finding(`--status on ${host} ${fault}: ${output}`);
  const old = listOldClusterHosts(hosts);
  const knowsCluster = readHost(host, 'cp') === 'serving';
  const named = /the old cluster is running on (.*), and whatever/u.exec(output)?.[1]?.split(', ');
  if (knowsCluster && old.some((id) => !named?.includes(id)))
    throw fail('does not name the hosts of the old cluster');
  if (next === 'finished' && hosts.some((id) => listRecoveryFiles(id, 'repairs').length > 0))
    throw fail('calls the recovery finished while a database needs a decision');
  const [, leader] = /^A recovery has begun on (\S+)\./mu.exec(output) ?? [];
  if (leader !== undefined && !listRecoveryFiles(leader).some((name) => /-\d+$/u.test(name)))
    throw fail('reports a recovery that nobody has begun');
  const hasNoVote = readHost(host, 'mode') === 'client' || readHost(host, 'cp') === 'uninitialised';
  if (hasNoVote && /^ERROR/mu.test(output)) throw fail('reports an error instead of an answer');
}

/** `formatCommand` gives the command line of --status for a host. */
export function watchStatus(hosts: readonly string[], formatCommand: (host: string) => string) {
  let statuses: Status[] = [];
  let announced: string | undefined;

  /** A host that has work of its own may name itself, because hosts return in any order. */
  async function askEveryHost(print: (text: string) => void): Promise<void> {
    statuses = [];
    for (const host of hosts.filter((id) => readHost(id, 'power') === 'on')) {
      const status = await askForStatus(host, formatCommand(host));
      print(`\n${host}# --status\n${status.output}(exit status ${status.status})`);
      checkStory(status, hosts);
      statuses.push(status);
    }
    const elsewhere = statuses.filter((one) => one.next !== one.host && !hasOwnKnowledge(one));
    const named = new Set([announced, ...elsewhere.map(({ next }) => next)].filter(Boolean));
    if (named.size > 1) throw new Finding(`the hosts disagree on what is next: ${[...named]}`);
    const there = statuses.find(({ host }) => named.has(host));
    if (there?.next === 'finished') throw new Finding(`nothing is to be done on ${there.host}`);
  }

  /** A run is disturbed by a fault or a hesitation, and plain if it is recover.sh without options. */
  function checkRun(host: string, run: Result, isUndisturbed: boolean, isPlain: boolean): void {
    const { next } = statuses.find((status) => status.host === host) ?? {};
    const actual = findNext(run.output);
    const hasWork = /^(What happens:|ERROR)/mu.test(run.output) || actual === host;
    const hasOtherAnswer = /\[(return|replace|retire)\]: (?!\1\n)/u.test(run.output);
    const isLasting = isUndisturbed && !hasOwnKnowledge(run) && !isClientOff(actual);
    announced = isLasting ? actual : undefined;
    if (next === undefined || !isUndisturbed || !isPlain || hasOtherAnswer) return;
    if (next === host ? !hasWork : hasWork || actual !== next)
      throw new Finding(`--status on ${host} has named ${next}, but recover.sh does otherwise`);
  }

  return { askEveryHost, checkRun };
}
