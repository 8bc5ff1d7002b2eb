// The scripted operator stands in for a person in drills and tests. It runs recover.sh, reads the output, and runs the
// command that the output recommends. It does not ask `recover.sh --json` for each next step, because those extra dry
// runs would prolong the outage that the tests measure.

/** One command on one host. */
export interface Step {
  readonly host: string;
  /** recover.sh, or another script of the bundle. */
  readonly script: string;
  readonly options: readonly string[];
}

export interface Run {
  readonly status: number;
  readonly output: string;
}

export interface Situation extends Run {
  readonly step: Step;
  /** The steps that the operator has postponed until after this step. */
  readonly later: readonly Step[];
  /** How often in a row this step has been retried. */
  readonly retries: number;
}

export type Ending = 'finished' | 'quorum returned' | 'stopped';

/** What to do after a step: run these steps next, retry the same step, or stop. */
export type Reaction = readonly Step[] | 'retry' | Ending;

/** Reacts to one kind of advice in a script's output. Returns undefined if the output has no such advice. */
export type Rule = (situation: Situation) => Reaction | undefined | Promise<Reaction | undefined>;

/** What the scripted operator needs from the real or simulated cluster that it works on. */
export interface Adapter {
  readonly run: (step: Step) => Run | Promise<Run>;
  /**
   * The operator's reactions to the advice that the scripts may print. The first rule that reacts is used. If no rule
   * reacts, the test fails.
   */
  readonly rules: readonly Rule[];
  readonly maxCommands: number;
  readonly stopsBefore?: ((step: Step) => boolean) | undefined;
}

/** Plays the operator: runs the step `first`, and then follows the scripts' advice until the recovery ends. */
export async function operate(adapter: Adapter, first: Step): Promise<Ending> {
  let agenda: readonly Step[] = [first];
  let retries = 0;
  for (let count = 0; count < adapter.maxCommands; count += 1) {
    const [step, ...later] = agenda;
    if (step === undefined || adapter.stopsBefore?.(step) === true) return 'stopped';
    const { status, output } = await adapter.run(step);
    const reaction = await chooseReaction(adapter.rules, { step, status, output, later, retries });
    if (reaction === 'retry') {
      retries += 1;
    } else if (typeof reaction === 'string') {
      return reaction;
    } else {
      retries = 0;
      agenda = [...reaction, ...later];
    }
  }
  throw new Error(`the advice has not led to an end in ${adapter.maxCommands} commands`);
}

async function chooseReaction(rules: readonly Rule[], situation: Situation): Promise<Reaction> {
  for (const rule of rules) {
    const reaction = await rule(situation);
    if (reaction !== undefined) return reaction;
  }
  const { step, status, output } = situation;
  const title = `${formatStep(step)} on ${step.host} ended with status ${status}, and no advice that helps`;
  throw new Error([title, ...output.trimEnd().split('\n').slice(-60)].join('\n'));
}

/**
 * Throws unless `recover.sh --json` agrees that the recovery is finished. A database that only waits for its owner's
 * decision does not prevent that.
 */
export async function confirmFinished(run: Adapter['run'], last: Step): Promise<void> {
  const { status, output } = await run(addOptions(last, '--json'));
  const json = /^\{$.*^\}$/msu.exec(output)?.[0] ?? '{}';
  const { state, databases } = JSON.parse(json) as { state?: string; databases?: object };
  const needsDecision = Object.values(databases ?? {}).some((one) =>
    ['REPAIR', 'AT RISK'].includes(one),
  );
  if (needsDecision ? status !== 3 || state !== 'here' : status !== 0 || state !== 'finished') {
    throw new Error(`recover.sh --json denies that the recovery is finished:\n${output}`);
  }
}

/** Returns a step that runs recover.sh on a host. The argument `options` is a space-separated list of options. */
export function createRecoverStep(host: string, options = ''): Step {
  return { host, script: 'recover.sh', options: options.split(' ').filter(Boolean) };
}

export const formatStep = ({ script, options }: Step): string => [script, ...options].join(' ');

export function addOptions(step: Step, ...options: readonly string[]): Step {
  return { ...step, options: [...step.options, ...options] };
}

export function getOption({ options }: Step, flag: string): string | undefined {
  return options.includes(flag) ? options[options.indexOf(flag) + 1] : undefined;
}

/** Adds an option, or replaces its value. */
export function setOption(step: Step, flag: string, value: string): Step {
  if (!step.options.includes(flag)) return addOptions(step, flag, value);
  const position = step.options.indexOf(flag) + 1;
  return { ...step, options: step.options.map((old, at) => (at === position ? value : old)) };
}
