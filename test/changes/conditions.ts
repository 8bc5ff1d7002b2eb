// Compares the `When` and `Rarely` conditions in a script's list of changes with what the script has done.

import { type Change, isRare, readChangeList } from '../../compiler/emit/changes/list.ts';
import { type Argv, createMatcher, describeCall, getScriptName, needsListing } from './match.ts';

const listConditions = ({ step, conditions }: Change) => [...step.conditions, ...conditions];

/** Finds the calls that are listed only for an option that is not among `flags`. */
export function findChangesWithoutFlag(
  script: string,
  calls: readonly Argv[],
  flags: readonly string[],
): readonly string[] {
  const lacksFlag = (change: Change) =>
    listConditions(change).some(({ text }) => {
      const [, flag] = /^(--[a-z-]+) is given$/u.exec(text) ?? [];
      return flag !== undefined && !flags.includes(flag);
    });
  return findCallsListedOnly(lacksFlag, script, calls).map(
    (call) =>
      `${getScriptName(script)} made this change without the option that it is listed for: ${call}`,
  );
}

/** `calls` are all those of a script in a usual recovery. */
export function findWrongConditions(script: string, calls: readonly Argv[]): readonly string[] {
  const changes = readChangeList(script) ?? [];
  const made = new Set(calls.flatMap(createMatcher(changes)));
  const name = getScriptName(script);
  return [
    ...findCallsListedOnly(isRare, script, calls).map(
      (call) => `${name} made a change that it lists as rare: ${call}`,
    ),
    ...changes
      .filter((change) => listConditions(change).length === 0 && !made.has(change))
      .map(
        ({ command, place }) =>
          `${name} did not make a change that has no condition: ${command}  @${place}`,
      ),
  ];
}

/** The calls that are listed, but only by changes with this property. */
function findCallsListedOnly(
  hasProperty: (change: Change) => boolean,
  script: string,
  calls: readonly Argv[],
) {
  const match = createMatcher(readChangeList(script) ?? []);
  return calls
    .filter((argv) => {
      const listed = needsListing(argv) ? match(argv) : [];
      return listed.length > 0 && listed.every(hasProperty);
    })
    .map(describeCall);
}
