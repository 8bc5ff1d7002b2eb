// The host model: modes, states and ordering.

import * as z from 'zod';
import { compareText } from '../text/characters.ts';

/** The deeply readonly output type of a zod schema. */
export type ValueOf<Schema extends z.ZodType> = Frozen<z.output<Schema>>;
type Frozen<T> = { readonly [Key in keyof T]: Frozen<T[Key]> };

/**
 * One line of printable text. Control characters and line separators are rejected. In a generated script, a line break
 * would end a comment, and the rest of the text would run as code.
 */
export const line = z.string().regex(/^[^\p{Cc}\p{Cf}\p{Cs}\p{Zl}\p{Zp}]*$/u);
/**
 * A value that bash reads as one word without quotes, such as an address or the name of a service, stack or account.
 */
export const word = line.regex(/^[A-Za-z0-9_.:@-]+$/u);
/** The format of a host id, a cluster name or the name in plan.json. */
export const id = line.regex(/^[a-z0-9][a-z0-9-]*$/u);
export const absolutePath = line.regex(/^\//u);
const port = z.int().min(1).max(65535).meta({ description: 'A TCP port.', 'x-unit': 'TCP port' });

/** A host's `etcd_mode`: only server hosts are members and count for quorum. */
export const hostMode = z.enum(['server', 'client']);
export type HostMode = ValueOf<typeof hostMode>;

/**
 * The state of a retired host is spelled `gone` in plan.json and in JSON output. Do not change the spelling, because
 * that would change the digest of every plan.json with a retired host.
 */
export const retired = 'gone';

/** A host's state during an incident. `lost` means that the host is down, and nobody knows yet if it will return. */
export const hostState = z.enum(['alive', 'returning', 'replaced', retired, 'lost']);
export type HostState = ValueOf<typeof hostState>;

/** Returns a host's state as messages show it: `gone` becomes `retired`. */
export function formatHostState(state: HostState): string {
  return state === retired ? 'retired' : state;
}

const hostPorts = z.strictObject({ api: port, etcdClient: port, etcdPeer: port });

/** One host of the cluster, with the defaults filled in. */
export const resolvedHost = z.strictObject({
  id,
  /** The host's IP addresses or DNS names, the preferred one first. IPv6 addresses have no brackets and no `%zone`. */
  addresses: z.tuple([word], word),
  mode: hostMode,
  dataDirectory: absolutePath,
  ports: hostPorts,
  /** The Swarm service (`<stack>_<id>` by default) or the systemd unit. */
  service: word,
  /** Contents of /etc/machine-id. If null, scripts identify the host by address. */
  machineId: word.nullable(),
  /** The host's state during an incident. In an inventory from before an incident, every host's state is null. */
  state: hostState.nullable(),
  notes: z.string().nullable(),
  /**
   * The host's zone, such as a rack or region whose hosts can fail together. The key is omitted unless it is set, so
   * that a plan.json without zones keeps its digest.
   */
  zone: id.optional(),
});
export type Host = ValueOf<typeof resolvedHost>;
export type HostId = Host['id'];

/** Orders ids naturally, such as host-2 before host-10, in any locale. Different ids never compare as equal. */
export function compareIds(a: string, b: string): number {
  const as = a.match(/[0-9]+|[^0-9]+/gu) ?? [];
  const bs = b.match(/[0-9]+|[^0-9]+/gu) ?? [];
  for (let i = 0; i < Math.min(as.length, bs.length); i += 1) {
    const order = compareIdParts(as[i] ?? '', bs[i] ?? '');
    if (order !== 0) return order;
  }
  if (as.length !== bs.length) return as.length - bs.length;
  return compareText(a, b);
}

/** Orders hosts: servers before clients, each by id. */
export function compareHosts(a: Pick<Host, 'id' | 'mode'>, b: Pick<Host, 'id' | 'mode'>): number {
  if (a.mode !== b.mode) return a.mode === 'server' ? -1 : 1;
  return compareIds(a.id, b.id);
}

/** Compares one segment of each of two ids: as numbers if both segments are digits, and otherwise as text. */
function compareIdParts(a: string, b: string): number {
  const digits = /^[0-9]/u;
  if (!digits.test(a) || !digits.test(b)) return compareText(a, b);
  const [left, right] = [a.replace(/^0+/u, ''), b.replace(/^0+/u, '')];
  return left.length - right.length || compareText(left, right);
}

/** Returns a suffix for a summary line. It names the hosts whose scripts this copy of a bundle lacks, if any. */
export function describeAbsentHosts(absent: readonly string[]): string {
  return absent.length === 0 ? '' : `, excluding scripts for ${absent.join(', ')}`;
}
