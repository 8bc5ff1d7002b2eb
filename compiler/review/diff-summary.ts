// Builds the summary at the top of `plan diff`: which inventory settings have changed, and whether any code has
// changed.

import { quorumSize } from '../cluster/quorum.ts';
import { assessZonesWithAllHostsUp, countTolerableFailures } from '../cluster/zones.ts';
import type { HostText, InventoryText } from '../inventory/schema.ts';
import { findZoneWithAllBackups } from '../inventory/zone-risks.ts';
import { sha256 } from '../io/sha256.ts';
import { getRelease } from '../package/version.ts';
import {
  type Consequence,
  describeSettingEffect,
  listUncoveredRisks,
} from '../settings/consequences.ts';
import { formatValue, listSettings, readInventory, type Setting } from '../settings/list.ts';
import type { DiffInput } from './diff-input.ts';
import { isDocument } from './digests.ts';
import { listExpectedChecksums, readPlanOfThisRelease } from './generated.ts';
import { abbreviateList } from './summary.ts';

export interface DiffSummary {
  /** One line for each changed setting, followed by indented lines with its effects. */
  readonly inventory: readonly string[];
  /** Lists the bundles (`old`, `new` or both) whose code is not what this release generates from their plan.json. */
  readonly foreign: readonly string[];
}

export function summarizeDiff(old: DiffInput, now: DiffInput): DiffSummary {
  const [before, after] = [old, now].map(({ plan }) => readInventory(plan));
  const tools =
    joinToolDigests(old) === joinToolDigests(now) ? [] : ['the bundled tools have changed'];
  return {
    inventory:
      before && after
        ? [...describeInventoryChanges(before, after), ...tools]
        : ['could not be compared, because a plan is damaged'],
    foreign: [hasUnmodifiedCode(old) ? [] : 'old', hasUnmodifiedCode(now) ? [] : 'new'].flat(),
  };
}

export function formatSummary({ inventory, foreign }: DiffSummary): string {
  const generated = `what plan ${getRelease()} generates from the inventory`;
  const subject = foreign.length > 1 ? 'Neither bundle is' : `The ${foreign[0]} bundle is not`;
  return [
    inventory.length === 0 ? 'The inventory is the same.' : 'Inventory',
    ...inventory.map((line) => `  ${line}`),
    foreign.length === 0
      ? `The shared code is the same: each bundle is exactly ${generated}.`
      : `The shared code may differ. ${subject} ${generated}. The cause is another release or an edit: read the details below.`,
    '\nDetails\n\n',
  ].join('\n');
}

function describeInventoryChanges(old: InventoryText, now: InventoryText): readonly string[] {
  const [oldIds, newIds] = [old, now].map(({ hosts }) => new Set(hosts.map(({ id }) => id)));
  const identify = ({ key, host }: Setting) =>
    host ? `${key.replace('hosts[].', '')} of ${host}` : key;
  const earlier = new Map(listSettings(old).map((each) => [identify(each), each.value]));
  const settings = listSettings(now).flatMap((setting) => {
    const [before, after] = [earlier.get(identify(setting)), setting.value].map((value) =>
      formatValue(value, setting.key),
    );
    const isOfNewHost = setting.host !== null && !oldIds?.has(setting.host);
    if (isOfNewHost ? setting.isDefault : before === after) return [];
    if (isOfNewHost) return `${identify(setting)}: ${after}`;
    const isRequired = /^(?:cluster|hosts\[\]\.(?:addresses|mode))$/u.test(setting.key);
    const consequence =
      setting.isDefault && !isRequired
        ? 'That is the default.'
        : formatEffect(describeSettingEffect(now, setting));
    return [`${identify(setting)}: ${before} -> ${after}`, `  ${consequence}`];
  });
  const known = [...listWarnings(old), ...settings.map((line) => line.trim())];
  return [
    ...now.hosts.filter(({ id }) => !oldIds?.has(id)).flatMap(describeNewHost),
    ...old.hosts.filter(({ id }) => !newIds?.has(id)).flatMap(describeRemovedHost),
    ...settings,
    ...describeQuorumChange(old, now),
    ...describeZoneChange(old, now),
    ...describeBackupZoneChange(old, now),
    ...listWarnings(now).filter((line) => !known.includes(line)),
  ];
}

const formatEffect = ({ text, isWarning }: Consequence) => (isWarning ? `Warning: ${text}` : text);

/**
 * Lists the warnings for the whole inventory, and not only for the changed settings. One change can cause a warning
 * about other settings, as when the only off-host backup destination is removed.
 */
function listWarnings(inventory: InventoryText): readonly string[] {
  const settings = listSettings(inventory).filter(({ isDefault }) => !isDefault);
  const all = [
    ...settings.map((each) => describeSettingEffect(inventory, each)),
    ...listUncoveredRisks(inventory),
  ];
  return [...new Set(all.filter(({ isWarning }) => isWarning).map(formatEffect))];
}

function describeNewHost({ id, mode, addresses }: HostText): readonly string[] {
  return [
    `${id} is added, as a ${mode} at ${abbreviateList(addresses)}`,
    mode === 'server'
      ? '  It counts for quorum, and set-up.sh installs the timers there.'
      : '  A recovery restarts its Control Plane, or replaces it. It does not count for quorum, and gets no timers.',
  ];
}

function describeRemovedHost({ id, mode }: HostText): readonly string[] {
  const danger = mode === 'server' ? 'the scripts refuse to recover' : 'no script brings it back';
  return [`${id}, a ${mode}, is removed`, `  If it is still in the cluster, ${danger}.`];
}

function describeQuorumChange(old: InventoryText, now: InventoryText): readonly string[] {
  const countServers = ({ hosts }: InventoryText) =>
    hosts.filter(({ mode }) => mode === 'server').length;
  const [before, after] = [countServers(old), countServers(now)];
  if (before === after) return [];
  const tolerance = `  An even number of servers adds no fault tolerance: ${after} tolerate the loss of ${countTolerableFailures(after)}, the same as ${after - 1}.`;
  return [
    `quorum needs ${quorumSize(after)} of ${after} servers, instead of ${quorumSize(before)} of ${before}`,
    ...(after % 2 === 0 ? [tolerance] : []),
  ];
}

/**
 * Says whether the placement of servers in zones has become safer or less safe. It compares the number of zones whose
 * failure would cost quorum, so renaming a zone makes no difference.
 */
function describeZoneChange(old: InventoryText, now: InventoryText): readonly string[] {
  const [before, after] = [listZonesNeededForQuorum(old), listZonesNeededForQuorum(now)];
  const describe = (zones: readonly string[]) =>
    zones.length === 0
      ? 'quorum survives the loss of any one zone'
      : `losing zone ${zones.join(' or ')} loses quorum`;
  if (after === null)
    return before === null
      ? []
      : ['plan can no longer tell whether quorum survives the loss of each zone'];
  if (before === null) return after.length === 0 ? [describe(after)] : [];
  if (before.length === after.length) return [];
  const trend = after.length < before.length ? 'Better' : 'Worse';
  const earlier =
    before.length === 0
      ? 'quorum survived the loss of any one zone'
      : `losing zone ${before.join(' or ')} lost quorum`;
  return [`${trend}: ${describe(after)}`, `  Before this change, ${earlier}.`];
}

/** Lists the zones whose failure would cost quorum. Returns null if the inventory gives too few zones to tell. */
function listZonesNeededForQuorum({ hosts }: InventoryText): readonly string[] | null {
  const losses = assessZonesWithAllHostsUp(hosts);
  const fatal = losses.filter(({ verdict }) => verdict === 'lost').map(({ zone }) => zone);
  const isKnown = losses.length > 0 && losses.every(({ verdict }) => verdict !== 'unknown');
  return isKnown ? fatal : null;
}

/** Says whether the new inventory starts or stops keeping all backups in a single zone. */
function describeBackupZoneChange(old: InventoryText, now: InventoryText): readonly string[] {
  const hasZoneForEveryServer = ({ hosts }: InventoryText) =>
    hosts.every(({ mode, zone }) => mode === 'client' || zone !== null);
  if (!hasZoneForEveryServer(old) || !hasZoneForEveryServer(now)) return [];
  const [before, after] = [findZoneWithAllBackups(old), findZoneWithAllBackups(now)];
  if (!before?.isCertain)
    return after?.isCertain ? [`Worse: every backup now stays in zone ${after.zone}`] : [];
  if (after === null) return [`Better: backups are no longer only in zone ${before.zone}`];
  return after.isCertain
    ? []
    : [`Better, if the target of the backups is outside zone ${after.zone}`];
}

/** Joins the paths and digests of the bundled tools into one string, so that two bundles' tools can be compared. */
function joinToolDigests({ files }: DiffInput): string {
  return [...(files ?? [])]
    .filter(([path]) => path.startsWith('tools/'))
    .sort()
    .join();
}

/**
 * Whether every executable file is exactly what this release generates from the bundle's plan.json. Documents may
 * differ.
 */
function hasUnmodifiedCode({ plan, scripts, files }: DiffInput): boolean {
  if (files === null) return true; // a plan.json is shown with this release's scripts
  const own = readPlanOfThisRelease(plan);
  if (own === null) return false;
  const expected = listExpectedChecksums(own);
  return (
    [...files].every(([path, sum]) => isDocument(path) || expected.get(path) === sum) &&
    [...scripts].every(([path, readText]) => expected.get(path) === sha256(readText() ?? ''))
  );
}
