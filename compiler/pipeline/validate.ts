// Implements `plan validate` and `plan quorum`, which check an inventory without compiling it.

import { assessQuorum, chooseRecoveryHost, type Quorum } from '../cluster/quorum.ts';
import { assessZones, listHostsWithoutZone, type ZoneLoss } from '../cluster/zones.ts';
import type { Code } from '../diagnostics/codes.ts';
import {
  failOnWarningsIfStrict,
  type Report,
  reportCannotRun,
  reportProblems,
} from '../diagnostics/result.ts';
import { type ParsedInventory, parseInventory } from '../inventory/parse.ts';
import type { Inventory } from '../inventory/schema.ts';
import { formatInputName, readInputText } from '../io/read.ts';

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
): Promise<Report<Validity>> {
  const file = formatInputName(given);
  return parseAndSummarizeInventory(given, lost, strict, new Set(), ({ inventory, declared }) => {
    const { servers, words } = assessQuorum({ hosts: declared });
    const clients = inventory.hosts.length - servers.length;
    return { file, cluster: inventory.cluster, servers: servers.length, clients, quorum: words };
  });
}

interface WayBack {
  /** The servers that could become the recovery host. Empty unless quorum is lost. */
  readonly candidates: readonly string[];
  /** Advice on how to recover. Null if quorum is not lost. */
  readonly next: string | null;
}

export interface QuorumReport extends Quorum, WayBack {
  /** How many more server failures the cluster tolerates, or null if quorum is lost. */
  readonly spare: number | null;
  /** Where a recovery would start, if the quorum is lost and a host is known. */
  readonly recoveryHost: string | null;
  /** The client hosts that are not alive. The field `lost` lists only servers. */
  readonly lostClients: readonly string[];
  /** What the loss of each zone would do, in addition to the hosts that are lost already. */
  readonly zones: readonly (ZoneLoss & WayBack)[];
  /** The hosts that lack a zone. Empty if the inventory does not use zones at all. */
  readonly withoutZone: readonly string[];
}

/** Diagnostics that do not affect the quorum calculation. */
const recoveryOnlyCodes: ReadonlySet<Code> = new Set([
  ...(['INV028', 'INV032', 'INV034', 'INV035', 'INV036', 'INV037'] as const),
  ...(['INV038', 'INV039', 'INV040', 'INV041'] as const),
  ...(['INV050', 'INV051', 'INV052', 'INV053', 'INV058', 'INV059'] as const),
]);

/** Works out whether the cluster has quorum, for `plan quorum`. Errors that matter only for a recovery are ignored. */
export async function reportQuorum(
  file: string,
  lost: readonly string[],
): Promise<Report<QuorumReport>> {
  return parseAndSummarizeInventory(file, lost, false, recoveryOnlyCodes, ({ inventory }) => {
    const quorum = assessQuorum(inventory);
    const isLost = quorum.verdict === 'lost';
    const chosen = isLost ? chooseRecoveryHost(inventory)?.host : undefined;
    const host = inventory.hosts.find(({ id }) => id === chosen);
    return {
      ...quorum,
      spare: isLost ? null : quorum.alive.length - quorum.threshold,
      recoveryHost: host?.state === 'alive' || host?.state === 'replaced' ? host.id : null,
      ...suggestRecovery(inventory, quorum),
      lostClients: inventory.hosts
        .filter(({ mode, state }) => mode === 'client' && (state ?? 'alive') !== 'alive')
        .map(({ id }) => id),
      zones: assessZones(inventory.hosts).map((loss) => ({
        ...loss,
        ...suggestRecovery(inventory, loss),
      })),
      withoutZone: listHostsWithoutZone(inventory.hosts),
    };
  });
}

function suggestRecovery(
  { recovery }: Inventory,
  { verdict, alive }: Pick<Quorum, 'verdict' | 'alive'>,
): WayBack {
  if (verdict !== 'lost') return { candidates: [], next: null };
  if (alive.length === 0) {
    const next =
      'Start the servers again if they can run. Otherwise restore a backup on a new machine: see damaged-data.md in the manual.';
    return { candidates: [], next };
  }
  const recompile =
    recovery.host === null || alive.includes(recovery.host)
      ? ''
      : `compile without recovery.host, which names ${recovery.host}, and `;
  const where = alive.length === 1 ? 'there' : 'on the one with the newest data';
  return {
    candidates: alive,
    next: `Unless the lost servers can be started, make sure that they are off. Then ${recompile}run "bash triage.sh" on ${alive.join(', ')}, and "bash recover.sh" ${where}.`,
  };
}

async function parseAndSummarizeInventory<Summary>(
  given: string,
  lost: readonly string[],
  strict: boolean,
  irrelevant: ReadonlySet<Code>,
  summarize: (parsed: ParsedInventory) => Summary,
): Promise<Report<Summary>> {
  const file = formatInputName(given);
  const input = await readInputText(given);
  if (!input.ok) return reportCannotRun(input.diagnostics);
  const sources = new Map([[file, input.text]]);
  const parsed = failOnWarningsIfStrict(parseInventory(input.text, file, lost, irrelevant), strict);
  if (!parsed.ok) return { ...reportProblems(parsed.diagnostics), sources };
  return { exit: 0, diagnostics: parsed.diagnostics, sources, result: summarize(parsed) };
}
