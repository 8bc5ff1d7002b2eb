import { expect, test } from 'vitest';
import { parseFunctions } from '../../../compiler/bash/functions.ts';
import {
  collectChanges,
  findFunctionsWithChanges,
} from '../../../compiler/emit/changes/collect.ts';
import { formatChangeList, readChangeList } from '../../../compiler/emit/changes/list.ts';

/** Bash, with @{ for the start of an expansion. */
const bash = (text: string) => text.replaceAll('@{', '${').trim();

const library = bash(`
stop() {
  local host="$1"
  local name="query-@{host}"
  # Change: scale @{SERVICE_OF[host]}=0 @{name} (on @{HOST})
  :
  # Rarely: it hangs
  # Irreversible: kill @{id}
  :
}

copy() {
  # Change: rsync @{TARGET}
  :
}`);

function list(steps: string) {
  return collectChanges({
    main: bash(`apply() {\n${steps}\n}`),
    library: findFunctionsWithChanges(parseFunctions(library)),
    constants: {
      HOST: 'a',
      TARGET: '',
      SERVERS: ['a', 'b'],
      CLIENTS: ['c'],
      SERVICE_OF: new Map([...'abc'].map((host) => [host, `cp_${host}`])),
    },
  });
}

test.each([
  ["step title stop 'b'", 'scale cp_b=0 query-b'],
  [
    'for host in "@{SERVERS[@]}"; do step title stop "@{host}"; done',
    'scale {cp_a,cp_b}=0 query-{a,b}',
  ],
  ['step title stop "@{next}"', 'scale @{SERVICE_OF[$next]}=0 query-$next'],
  ['step title stop "$(get_host)"', 'scale <service>=0 query-<host>'],
  ['step title stop "@{CLIENTS[@]}"', 'scale <service>=0 query-<host>'],
])('%s lists %s', (steps, command) => {
  expect(list(steps)[0]).toMatchObject({ command: bash(command), note: 'on a', place: 'stop:4' });
});

test('a change that names an empty setting is left out', () => {
  expect(list('step title copy')).toEqual([]);
});

test('a variable with the name of a function is not a call', () => {
  expect(list('local stop other')).toEqual([]);
});

test('a step is named after the function that it passes on, and conditions apply only below them', () => {
  const changes = list("# When: it runs\nstep title start_job stop 'a'\nstep title stop 'b'");
  expect(formatChangeList(changes).split('\n')).toEqual([
    '#   stop:  [if it runs]',
    '#       scale cp_a=0 query-a  (on a)  @stop:4',
    '#   stop:',
    '#       scale cp_b=0 query-b  (on a)  @stop:4',
    '#   ONLY ON RARER PATHS',
    '#   stop:  [if it runs]',
    '#     ! kill <id>  [rarely, if it hangs]  @stop:7',
    '#   stop:',
    '#     ! kill <id>  [rarely, if it hangs]  @stop:7',
  ]);
  const header = `#\n# Changes, by step\n${formatChangeList(changes)}\n\n`;
  const lines = [16, 19, 16, 19];
  expect(readChangeList(header + library)).toEqual(
    [0, 2, 1, 3].map((index) => ({ ...changes[index], line: lines[index] })),
  );
});

test('a list with line numbers, from an earlier release, is still read', () => {
  const header =
    '#\n# Changes, by step and line.\n#   stop:\n#     112 ! kill <id>  (now)  [if it hangs]\n\n';
  expect(readChangeList(header)).toMatchObject([
    {
      command: 'kill <id>',
      note: 'now',
      isIrreversible: true,
      line: 112,
      conditions: [{ text: 'it hangs' }],
    },
  ]);
});
