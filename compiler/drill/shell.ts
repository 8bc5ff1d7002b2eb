// Gives the user a shell on the simulated hosts, with commands to power those hosts on and off.

import { shell as start } from '../io/process.ts';
import type { Incident } from './incident.ts';
import { isServing } from './invariants.ts';
import { describeIncident } from './stage.ts';
import {
  beginCommand,
  buildSimulationCommand,
  changeWorld,
  readAndClearLines,
  readHost,
} from './world.ts';

const help = `To recover from here alone, run: bash remote.sh --power power
To log in to each host instead, start with bash triage.sh, then run bash recover.sh and follow its advice.
Of Docker, systemd and Postgres, only what the scripts use is simulated. Type each of these on a line of its own:
  ssh HOST               go to another host. All of them share the directory /drill/files
  drill power-on HOST    and likewise power-off
  drill replace HOST     put an empty machine in its place, which destroys its disk
  drill status           show which hosts are up
  drill help             show the incident and these commands again
  drill finish           end the drill, and get the verdict
`;

/** Maps each power command of the drill to the function of the simulation that implements it. */
const switches = new Map([
  ['power-on', 'switched_on'],
  ['power-off', 'switched_off'],
  ['replace', 'replaced'],
]);

const isOn = (host: string): boolean => readHost(host, 'power') === 'on';

/** Gives the user an interactive shell on one simulated host after another, until the user has logged out of all. */
export function runInteractiveShells(
  incident: Incident,
  directory: string,
  print: (text: string) => void,
): void {
  const hosts = incident.hosts.map(({ id }) => id);
  /** The stack of hosts that the user is logged in to. As with nested ssh, `exit` returns to the previous host. */
  let logins = [incident.firstHost];

  function handleDrillCommand(verb: string, targets: readonly string[]): string {
    if (verb === 'status') return hosts.map(describeHostStatus).join('');
    if (verb !== 'ssh' && !switches.has(verb))
      return `${describeIncident(incident).join('\n')}\n\n${help}`;
    const named = targets.flatMap((target) =>
      hosts.filter((id) => id === target || readHost(id, 'addresses').split('\n').includes(target)),
    );
    const [host] = named;
    if (host === undefined || named.length !== targets.length)
      return `${verb} takes only a host: ${hosts.join(', ')}\n`;
    if (verb !== 'ssh') return runPowerCommand(verb, named);
    if (!isOn(host)) return `${host} is off. To start it: drill power-on ${host}\n`;
    logins.push(host);
    return '';
  }

  function runPowerCommand(verb: string, named: readonly string[]): string {
    if (verb !== 'power-on' && named.includes(logins.at(-1) ?? ''))
      return 'You are logged in there. Go to another host first.\n';
    changeWorld(`for host in ${named.join(' ')}; do ${switches.get(verb)} "$host"; done; tick 20`);
    logins = logins.filter(isOn);
    return named.map(describeHostStatus).join('');
  }

  print(`\n${help}\n`);
  for (let host = logins.at(-1); host !== undefined; host = logins.at(-1)) {
    const [verb, ...targets] = runShell(host, directory);
    if (verb === 'finish') return;
    if (verb === undefined) logins.pop();
    else print(handleDrillCommand(verb, targets));
  }
}

/**
 * Runs an interactive shell on a simulated host. Returns the command that ended the shell, such as `ssh host-2`. The
 * shell gets a pseudo-terminal, so that it cannot access the user's own terminal.
 */
function runShell(host: string, directory: string): readonly string[] {
  const { TERM: terminal = 'dumb' } = process.env;
  const shell =
    '/drill/bin/script --quiet --command "exec bash --rcfile $WORLD_HOME/bashrc.bash" --append "$WORLD/screen"';
  const code = `${beginCommand}; exec "$WORLD_HOME/enter" SHELL=/bin/bash TERM="$2" DRILL_DIRECTORY="$3" ${shell}`;
  start({
    sync: true,
    stdio: 'inherit',
  })`${buildSimulationCommand(code, host, terminal, directory)}`;
  return readAndClearLines('request').flatMap((line) => line.split(/[ ,]+/u));
}

function describeHostStatus(host: string): string {
  if (!isOn(host)) return `${host} is off\n`;
  return `${host} is on, and its Control Plane is ${isServing(host) ? '' : 'not '}serving\n`;
}
