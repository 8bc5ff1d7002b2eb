// Decides whether quorum is lost and selects the recovery host.

import * as z from 'zod';
import { pluralize } from '../text/pluralize.ts';
import { compareHosts, type Host, id, line, type ValueOf } from './hosts.ts';

export type Voter = Pick<Host, 'id' | 'mode' | 'state'>;

interface Choosable {
  readonly hosts: readonly Voter[];
  readonly recovery: { readonly host: string | null; readonly because?: string };
}

/** Whether the cluster has quorum, and which servers are up. Ids are sorted, with host-2 before host-10. */
export const quorumObject = z.strictObject({
  servers: z.array(id),
  /** Server hosts in any state but alive. */
  lost: z.array(id),
  alive: z.array(id),
  /**
   * The number of servers that make a majority, floor(N/2)+1. An etcd write needs this many votes. A recovery aims to
   * bring back this many servers.
   */
  threshold: z.int(),
  /** `lost` if fewer than `threshold` servers are alive. `unknown` before an incident, when hosts have no state. */
  verdict: z.enum(['lost', 'kept', 'unknown']),
  /** The verdict as a message, such as `Quorum lost: 2 of 5 servers are up, 3 are required`. */
  words: line,
});
export type Quorum = ValueOf<typeof quorumObject>;

/**
 * How the recovery host was chosen:
 * - `named`: the inventory names it.
 * - `only`: it is the only surviving server.
 * - `order`: it is the first surviving server by id.
 * - `replaced`: no server survived, so it is a replacement machine.
 * - `each`: there is no incident yet, so any server can become the recovery host.
 */
export const recoveryChosen = z.enum(['named', 'only', 'order', 'replaced', 'each']);

interface RecoveryChoice {
  readonly host: string;
  readonly chosen: z.output<typeof recoveryChosen>;
  readonly because: string;
}

/** The reason to show if the inventory names the recovery host. Keep this text: stored plan.json files contain it. */
export const namedBecause = 'named in the inventory';

/** Returns the size of a majority. */
export function quorumSize(members: number): number {
  return Math.floor(members / 2) + 1;
}

/** Whether the inventory declares the state of its hosts, which it does only during an incident. */
export function hasHostStates(inventory: { readonly hosts: readonly Voter[] }): boolean {
  return inventory.hosts.some(({ state }) => state !== null);
}

/** Decides whether enough servers are alive for quorum. Client hosts do not count. */
export function assessQuorum(inventory: { readonly hosts: readonly Voter[] }): Quorum {
  const servers = sortHosts(inventory.hosts).filter(({ mode }) => mode === 'server');
  const alive = servers.filter(isAlive);
  const lost = servers.filter((host) => !isAlive(host));
  const votes = quorumSize(servers.length);
  const required = `${votes} ${votes === 1 ? 'is' : 'are'} required`;
  const total = pluralize(servers.length, 'server');
  const counted = {
    servers: listHostIds(servers),
    lost: listHostIds(lost),
    alive: listHostIds(alive),
    threshold: votes,
  };
  if (!hasHostStates(inventory)) {
    const words = `No losses declared: ${total}, ${required} for quorum`;
    return { ...counted, verdict: 'unknown', words };
  }
  const verdict = alive.length < votes ? 'lost' : 'kept';
  const up = `${alive.length} of ${total} ${alive.length === 1 ? 'is' : 'are'} up`;
  const words = `Quorum ${verdict === 'lost' ? 'lost' : 'intact'}: ${up}, ${required}`;
  return { ...counted, verdict, words };
}

/**
 * Chooses the recovery host. A host that the inventory names wins. Otherwise it is the surviving server with the lowest
 * id. If no server has survived, it is the replacement server with the lowest id.
 */
export function chooseRecoveryHost(inventory: Choosable): RecoveryChoice | null {
  const { host: named, because = namedBecause } = inventory.recovery;
  if (named !== null) return { host: named, chosen: 'named', because };
  const servers = sortHosts(inventory.hosts).filter(({ mode }) => mode === 'server');
  const alive = servers.filter(isAlive);
  const replaced = servers.filter(({ state }) => state === 'replaced');
  const [first] = alive.length > 0 ? alive : replaced;
  if (first === undefined) return null;
  const host = first.id;
  if (alive.length === 0) {
    return {
      host,
      chosen: 'replaced',
      because: 'no server host survived, so the first replacement machine by id is used',
    };
  }
  return alive.length === 1
    ? { host, chosen: 'only', because: 'the only surviving server host' }
    : {
        host,
        chosen: 'order',
        because:
          'the first surviving server host by id; run triage.sh on each host to find the highest etcd revision',
      };
}

/**
 * Chooses the recovery host to record in plan.json. Before an incident any server could become the recovery host, so
 * `host` is null unless the inventory names one.
 */
export function chooseRecoveryHostForPlan(inventory: Choosable) {
  if (hasHostStates(inventory) || inventory.recovery.host !== null)
    return chooseRecoveryHost(inventory);
  return {
    host: null,
    chosen: 'each',
    because: 'any server; triage.sh picks one during the incident',
  } as const;
}

/** Whether a host is up. Before an incident, hosts have no state, and all of them count as up. */
function isAlive({ state }: Voter): boolean {
  return state === null || state === 'alive';
}

function sortHosts(hosts: readonly Voter[]): readonly Voter[] {
  return [...hosts].sort(compareHosts);
}

function listHostIds(hosts: readonly Voter[]): readonly string[] {
  return hosts.map(({ id }) => id);
}
