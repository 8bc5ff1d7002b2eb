// Shows which hosts vote before, during and after the recovery. Symbols and labels carry all of the
// meaning, so the diagrams work without colour.

import type { RunbookView } from './runbook.ts';

type HostView = RunbookView['hosts'][number];

interface Appearance {
  readonly symbol: 'votes' | 'idle' | 'down' | 'client';
  readonly label: string;
}

/**
 * The maximum number of boxes in a diagram, for servers and for client hosts. If there are more hosts, those with the
 * same label share a box.
 */
const maxBoxes = { server: 9, client: 3 };

export function buildQuorumDiagrams({ hosts, recovery, votes }: RunbookView) {
  const voters = hosts.filter(({ mode, remains }) => mode === 'server' && remains);
  const quorum = Math.floor(voters.length / 2) + 1;
  const isCertain = voters.every(({ state }) => state !== 'lost' && state !== 'not declared');
  return [
    {
      title: 'Before',
      caption: `Votes: ${votes.all}. Needed: ${votes.needed}.`,
      hosts: buildHostBoxes(hosts, ({ mode }) => {
        const symbol = mode === 'server' ? 'votes' : 'client';
        return { symbol, label: symbol };
      }),
    },
    {
      title: 'During',
      caption: `Votes: ${votes.alive}. Needed: ${votes.needed}. No leader.`,
      hosts: buildHostBoxes(hosts, ({ id, mode, state }) => {
        if (id === recovery) return { symbol: 'idle', label: 'the recovery starts here' };
        if (state !== 'alive') return { symbol: 'down', label: state };
        return { symbol: mode === 'client' ? 'client' : 'idle', label: state };
      }),
    },
    {
      title: 'After',
      caption: `Votes: ${isCertain ? '' : 'up to '}${voters.length}. Needed: ${quorum}.`,
      hosts: buildHostBoxes(hosts, ({ mode, outcome, remains }) => {
        if (!remains) return { symbol: 'down', label: outcome };
        return { symbol: mode === 'client' ? 'client' : 'votes', label: outcome };
      }),
    },
  ];
}

function buildHostBoxes(hosts: readonly HostView[], getAppearance: (host: HostView) => Appearance) {
  return (['server', 'client'] as const).flatMap((mode) => {
    const boxes = hosts
      .filter((host) => host.mode === mode)
      .map((host) => ({ name: host.id, ...getAppearance(host) }));
    if (boxes.length <= maxBoxes[mode]) return boxes;
    return [...new Set(boxes.map(({ label }) => label))].flatMap((label) => {
      const group = boxes.filter((box) => box.label === label);
      if (group.length === 1) return group;
      return group.slice(0, 1).map((box) => ({ ...box, name: `${group.length} ${mode} hosts` }));
    });
  });
}
