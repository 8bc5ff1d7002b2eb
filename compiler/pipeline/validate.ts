// Inventory checks that need no plan: validity and quorum.

import { assessQuorum, chooseRecoveryHost, type Quorum } from '../cluster/quorum.ts';
import type { Code } from '../diagnostics/codes.ts';
import { type Diagnostic, hasErrors, promoteWarnings } from '../diagnostics/diagnostic.ts';
import { parseInventory } from '../inventory/parse.ts';
import type { Inventory } from '../inventory/schema.ts';
import { inputName, readInput } from '../io/read.ts';

/** `exit` is 0 on success, 1 if problems were found and 2 if the command could not run. */
export interface Inspection<Result> {
  readonly exit: 0 | 1 | 2;
  readonly diagnostics: readonly Diagnostic[];
  readonly sources: ReadonlyMap<string, string>;
  readonly result: Result | null;
}

export interface Validity {
  readonly file: string;
  readonly cluster: string;
  readonly servers: number;
  readonly clients: number;
  readonly quorum: string;
}

export async function validateInventoryFile(
  given: string,
  lost: readonly string[],
  strict: boolean,
): Promise<Inspection<Validity>> {
  const file = inputName(given);
  return inspect(given, lost, strict, new Set(), (inventory) => {
    const { servers, words } = assessQuorum(inventory);
    const clients = inventory.hosts.length - servers.length;
    return { file, cluster: inventory.cluster, servers: servers.length, clients, quorum: words };
  });
}

export interface QuorumReport extends Quorum {
  /** How many more server failures the cluster tolerates, or null if quorum is lost. */
  readonly spare: number | null;
  /** Where a recovery would start, if the quorum is lost and a host is known. */
  readonly recoveryHost: string | null;
}

/** Diagnostics that do not affect the quorum calculation. */
const recoveryOnlyCodes: ReadonlySet<Code> = new Set([
  ...(['INV028', 'INV032', 'INV034', 'INV035', 'INV036', 'INV037'] as const),
  ...(['INV038', 'INV039', 'INV040', 'INV041'] as const),
  ...(['INV050', 'INV051', 'INV052', 'INV053', 'INV058'] as const),
]);

/** Assesses quorum even if a recovery is impossible or unnecessary. */
export async function reportQuorum(
  file: string,
  lost: readonly string[],
): Promise<Inspection<QuorumReport>> {
  return inspect(file, lost, false, recoveryOnlyCodes, (inventory) => {
    const quorum = assessQuorum(inventory);
    const isLost = quorum.verdict === 'lost';
    const chosen = isLost ? chooseRecoveryHost(inventory)?.host : undefined;
    const host = inventory.hosts.find(({ id }) => id === chosen);
    return {
      ...quorum,
      spare: isLost ? null : quorum.alive.length - quorum.threshold,
      recoveryHost: host?.state === 'alive' || host?.state === 'replaced' ? host.id : null,
    };
  });
}

async function inspect<Result>(
  given: string,
  lost: readonly string[],
  strict: boolean,
  irrelevant: ReadonlySet<Code>,
  of: (inventory: Inventory) => Result,
): Promise<Inspection<Result>> {
  const file = inputName(given);
  const text = await readInput(given);
  if (typeof text !== 'string') {
    return { exit: 2, diagnostics: [text], sources: new Map(), result: null };
  }
  const sources = new Map([[file, text]]);
  const parsed = parseInventory(text, file, lost, irrelevant);
  const diagnostics = strict ? promoteWarnings(parsed.diagnostics) : parsed.diagnostics;
  if (!parsed.ok || hasErrors(diagnostics)) return { exit: 1, diagnostics, sources, result: null };
  return { exit: 0, diagnostics, sources, result: of(parsed.inventory) };
}
