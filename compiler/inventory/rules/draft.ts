// Defines the type Draft, which has only the valid fields of an inventory. The validation rules work on a Draft, so
// that they can run even if the inventory has errors. This file also has helpers for those rules.

import { chooseRecoveryHost, hasHostStates, type Voter } from '../../cluster/quorum.ts';
import type { PlacedHost } from '../../cluster/zones.ts';
import type { Code } from '../../diagnostics/codes.ts';
import type { Diagnostic } from '../../diagnostics/diagnostic.ts';
import { canonicalAddress } from '../address.ts';
import type { Path } from '../json.ts';
import type { HostText, InventoryText } from '../schema.ts';
/** A host. A field is missing if its own value is invalid. */
export interface DraftHost extends Partial<Omit<HostText, 'ports'>> {
  /** The host's index in the inventory file's `hosts` list. */
  readonly index: number;
  readonly ports?: Partial<HostText['ports']>;
}

/** The valid parts of an inventory file. An invalid field is left out, and the validation rules skip it. */
export interface Draft {
  readonly hosts: readonly DraftHost[];
  readonly orchestrator: InventoryText['orchestrator'] | null;
  readonly systemd: Partial<InventoryText['systemd']>;
  readonly before: Partial<InventoryText['before']>;
  readonly swarm: Partial<InventoryText['swarm']>;
  readonly recovery: Partial<Omit<InventoryText['recovery'], 'snapshot'>> & {
    readonly snapshot?: Partial<InventoryText['recovery']['snapshot']>;
  };
  /** The API settings, or null if they are invalid. */
  readonly api: InventoryText['api'] | null;
  /** Host ids and zones given by --lost. */
  readonly lost: readonly string[];
}

type Message = Pick<Diagnostic, 'what' | 'why' | 'remedy'>;
export type Reporter = (code: Code, path: Path | null, words: Message) => Diagnostic;
export type Rule = (draft: Draft, report: Reporter) => readonly Diagnostic[];

/**
 * Applies `--lost`, which names hosts and zones. Each affected host becomes `lost`, unless it has a more precise state
 * such as `replaced`. Once any host has a state, the hosts without a state become `alive`.
 */
export function markHostsLost<H extends Partial<Pick<PlacedHost, 'id' | 'state' | 'zone'>>>(
  hosts: readonly H[],
  lost: readonly string[],
): readonly H[] {
  const names = new Set(lost);
  const declared = hosts.map((host) => {
    if (![host.id, host.zone].some((name) => name && names.has(name))) return host;
    return host.state === null || host.state === 'alive' ? { ...host, state: 'lost' } : host;
  });
  if (declared.every(({ state }) => (state ?? null) === null)) return declared;
  return declared.map((host) => (host.state === null ? { ...host, state: 'alive' } : host));
}

/** Returns the names in `--lost` that are neither a host nor a zone. */
export function listUnknownLostNames({ hosts, lost }: Draft): readonly string[] {
  const known = new Set(hosts.flatMap(({ id, zone }) => [id, zone]));
  return [...new Set(lost)].filter((name) => name !== '' && !known.has(name));
}

/** Finds the hosts that have the same key as an earlier host, and returns each together with the first such host. */
export function findDuplicates(
  hosts: readonly DraftHost[],
  keyOf: (host: DraftHost) => string | undefined,
): readonly { readonly host: DraftHost; readonly first: DraftHost; readonly key: string }[] {
  const firsts = new Map<string, DraftHost>();
  return hosts.flatMap((host) => {
    const key = keyOf(host);
    if (key === undefined) return [];
    const first = firsts.get(key);
    if (first === undefined) firsts.set(key, host);
    return first === undefined ? [] : [{ host, first, key }];
  });
}

/** Returns the hosts for the quorum calculation, or null if any host has an invalid id, mode or state. */
export function listVoters(draft: Draft): readonly Voter[] | null {
  const voters = draft.hosts.flatMap(({ id, mode, state }): readonly Voter[] =>
    id === undefined || mode === undefined || state === undefined ? [] : [{ id, mode, state }],
  );
  return voters.length === draft.hosts.length ? voters : null;
}

/** Whether the inventory declares the states of its hosts. Also true if invalid fields make that impossible to tell. */
function mayHaveHostStates(draft: Draft): boolean {
  const voters = listVoters(draft);
  return voters === null || hasHostStates({ hosts: voters });
}

/**
 * Returns the recovery host that the inventory names. If it names none but declares lost hosts, chooses a server.
 * Returns null if the recovery host is not known.
 */
export function findRecoveryHost(draft: Draft): DraftHost | null {
  const named = draft.recovery.host;
  if (named === undefined) return null;
  const voters = listVoters(draft);
  if (named === null && (voters === null || !hasHostStates({ hosts: voters }))) return null;
  const id = named ?? chooseRecoveryHost({ hosts: voters ?? [], recovery: { host: null } })?.host;
  return draft.hosts.find((host) => host.id !== undefined && host.id === id) ?? null;
}

/** Returns the recovery host. Before an incident, returns every server that may become the recovery host. */
export function listPossibleRecoveryHosts(draft: Draft): readonly DraftHost[] {
  const chosen = findRecoveryHost(draft);
  if (chosen !== null) return [chosen];
  const open = draft.recovery.host === null && !mayHaveHostStates(draft);
  return open ? draft.hosts.filter(({ mode }) => mode === 'server') : [];
}

/**
 * Lists the host ids for an error about an unknown host. The error does not suggest the closest id, because a wrong
 * guess could make the user remove a healthy host.
 */
export function listHostIds({ hosts }: Draft): string {
  const ids = hosts.flatMap(({ id }) => id ?? []);
  const more = ids.length > 12 ? ` and ${ids.length - 12} more` : '';
  return `${ids.slice(0, 12).join(', ')}${more}`;
}

export function normalizeAddress(address: string): string {
  return canonicalAddress(address) ?? address;
}

export function formatHostName({ id, index }: DraftHost): string {
  return id ?? `hosts[${index}]`;
}
