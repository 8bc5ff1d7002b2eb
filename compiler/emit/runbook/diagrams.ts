// The runbook's view -> who votes before, during and after the recovery. Signs and words say everything;
// colour says nothing.

import type { RunbookView } from './runbook.ts';

type HostView = RunbookView['hosts'][number];

interface Shown {
  readonly sign: 'votes' | 'idle' | 'down' | 'client';
  readonly words: string;
}

/** So many hosts of one mode are shown one by one; more are counted. */
const single = { server: 9, client: 3 };

/** The three pictures. */
export function buildQuorumDiagrams({
  hosts,
  recovery,
  votes: { all, needed, alive },
}: RunbookView) {
  const voters = hosts.filter(({ mode, back }) => mode === 'server' && back);
  const enough = Math.floor(voters.length / 2) + 1;
  const isCertain = voters.every(({ state }) => state !== 'lost' && state !== 'not declared');
  return [
    {
      title: 'Before',
      words: `Votes: ${all}. Needed: ${needed}.`,
      hosts: alike(hosts, ({ mode }) =>
        mode === 'server' ? { sign: 'votes', words: 'votes' } : { sign: 'client', words: 'client' },
      ),
    },
    {
      title: 'During',
      words: `Votes: ${alive}. Needed: ${needed}. No leader.`,
      hosts: alike(hosts, ({ id, mode, state }) => ({
        sign: state !== 'alive' && id !== recovery ? 'down' : mode === 'client' ? 'client' : 'idle',
        words: id === recovery ? 'the recovery starts here' : state,
      })),
    },
    {
      title: 'After',
      words: `Votes: ${isCertain ? '' : 'up to '}${voters.length}. Needed: ${enough}.`,
      hosts: alike(hosts, ({ mode, way, back }) => ({
        sign: !back ? 'down' : mode === 'client' ? 'client' : 'votes',
        words: way,
      })),
    },
  ];
}

/** The hosts one by one; if there are many, those alike as one. */
function alike(hosts: readonly HostView[], show: (host: HostView) => Shown) {
  return (['server', 'client'] as const).flatMap((mode) => {
    const all = hosts
      .filter((host) => host.mode === mode)
      .map((host) => ({ name: host.id, ...show(host) }));
    if (all.length <= single[mode]) return all;
    const counts = new Map<string, number>();
    for (const { words } of all) counts.set(words, (counts.get(words) ?? 0) + 1);
    return [...counts].flatMap(([words, count]) =>
      all
        .filter((each) => each.words === words)
        .slice(0, 1)
        .map((each) => (count === 1 ? each : { ...each, name: `${count} ${mode} hosts` })),
    );
  });
}
