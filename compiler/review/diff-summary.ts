// Builds the summary at the top of `plan diff`: which inventory settings have changed, and whether any code has
// changed.

import { quorumSize } from '../cluster/quorum.ts';
import { assessPlacement, countTolerated } from '../cluster/zones.ts';
import type { HostText, InventoryText } from '../inventory/schema.ts';
import { findBackupZone } from '../inventory/zone-risks.ts';
import { sha256 } from '../io/sha256.ts';
import { getRelease } from '../package/version.ts';
import { type Consequence, describeSetting, listShortcomings } from '../settings/consequences.ts';
import { formatValue, listSettings, readInventory, type Setting } from '../settings/list.ts';
import type { DiffInput } from './diff-input.ts';
import { isDocument } from './digests.ts';
import { listGeneratedSums, readOwnPlan } from './generated.ts';
import { abbreviateList } from './summary.ts';

export interface DiffSummary {
  /** One line for each changed setting, followed by indented lines with its effects. */
  readonly inventory: readonly string[];
  /** The bundles, `old` or `new`, whose code is not exactly what this release generates from their plan.json. */
  readonly foreign: readonly string[];
}

export function summarizeDiff(old: DiffInput, now: DiffInput): DiffSummary {
  const [before, after] = [old, now].map(({ plan }) => readInventory(plan));
  const tools = listTools(old) === listTools(now) ? [] : ['the bundled tools have changed'];
  return {
    inventory:
      before && after
        ? [...describeChanges(before, after), ...tools]
        : ['could not be compared, because a plan is damaged'],
    foreign: [isAsGenerated(old) ? [] : 'old', isAsGenerated(now) ? [] : 'new'].flat(),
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
      : `The shared code may differ. ${subject} ${generated}, because of another release or an edit: read the details.`,
    '\nDetails\n\n',
  ].join('\n');
}

function describeChanges(old: InventoryText, now: InventoryText): readonly string[] {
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
        : formatConsequence(describeSetting(now, setting));
    return [`${identify(setting)}: ${before} -> ${after}`, `  ${consequence}`];
  });
  const known = [...listWarnings(old), ...settings.map((line) => line.trim())];
  return [
    ...now.hosts.filter(({ id }) => !oldIds?.has(id)).flatMap(describeNewHost),
    ...old.hosts.filter(({ id }) => !newIds?.has(id)).flatMap(describeFormerHost),
    ...settings,
    ...describeQuorumChange(old, now),
    ...describeZoneChange(old, now),
    ...describeBackupZoneChange(old, now),
    ...listWarnings(now).filter((line) => !known.includes(line)),
  ];
}

const formatConsequence = ({ text, isWarning }: Consequence) =>
  isWarning ? `Warning: ${text}` : text;

/**
 * Lists the warnings for the whole inventory, not only for the changed settings, because changing one setting can cause
 * a warning about another. Removing the only off-host backup target is an example.
 */
function listWarnings(inventory: InventoryText): readonly string[] {
  const settings = listSettings(inventory).filter(({ isDefault }) => !isDefault);
  const all = [
    ...settings.map((each) => describeSetting(inventory, each)),
    ...listShortcomings(inventory),
  ];
  return [...new Set(all.filter(({ isWarning }) => isWarning).map(formatConsequence))];
}

function describeNewHost({ id, mode, addresses }: HostText): readonly string[] {
  return [
    `${id} is added, as a ${mode} at ${abbreviateList(addresses)}`,
    mode === 'server'
      ? '  It counts for quorum, and set-up.sh installs the timers there.'
      : '  A recovery restarts its Control Plane, or replaces it. It does not count for quorum, and gets no timers.',
  ];
}

function describeFormerHost({ id, mode }: HostText): readonly string[] {
  const danger = mode === 'server' ? 'the scripts refuse to recover' : 'no script brings it back';
  return [`${id}, a ${mode}, is removed`, `  If it is still in the cluster, ${danger}.`];
}

function describeQuorumChange(old: InventoryText, now: InventoryText): readonly string[] {
  const countServers = ({ hosts }: InventoryText) =>
    hosts.filter(({ mode }) => mode === 'server').length;
  const [before, after] = [countServers(old), countServers(now)];
  if (before === after) return [];
  const tolerance = `  An even number of servers adds no fault tolerance: ${after} tolerate the loss of ${countTolerated(after)}, the same as ${after - 1}.`;
  return [
    `quorum needs ${quorumSize(after)} of ${after} servers, instead of ${quorumSize(before)} of ${before}`,
    ...(after % 2 === 0 ? [tolerance] : []),
  ];
}

/**
 * Says whether the placement in zones has become safer. It compares the number of zones whose loss would lose quorum,
 * not their names, so that renaming a zone makes no difference.
 */
function describeZoneChange(old: InventoryText, now: InventoryText): readonly string[] {
  const [before, after] = [listFatalZones(old), listFatalZones(now)];
  const describe = (zones: readonly string[]) =>
    zones.length === 0
      ? 'quorum survives the loss of any one zone'
      : `losing zone ${zones.join(' or ')} loses quorum`;
  if (after === null)
    return before === null ? [] : ['plan can no longer tell what the loss of each zone does'];
  if (before === null) return after.length === 0 ? [describe(after)] : [];
  if (before.length === after.length) return [];
  const trend = after.length < before.length ? 'Better' : 'Worse';
  const earlier =
    before.length === 0
      ? 'quorum survived the loss of any one zone'
      : `losing zone ${before.join(' or ')} lost quorum`;
  return [`${trend}: ${describe(after)}`, `  Before this change, ${earlier}.`];
}

/** Returns the zones whose loss loses quorum, or null if that cannot be told. */
function listFatalZones({ hosts }: InventoryText): readonly string[] | null {
  const losses = assessPlacement(hosts);
  const fatal = losses.filter(({ verdict }) => verdict === 'lost').map(({ zone }) => zone);
  const isKnown = losses.length > 0 && losses.every(({ verdict }) => verdict !== 'unknown');
  return isKnown ? fatal : null;
}

function describeBackupZoneChange(old: InventoryText, now: InventoryText): readonly string[] {
  const isPlaced = ({ hosts }: InventoryText) =>
    hosts.every(({ mode, zone }) => mode === 'client' || zone !== null);
  if (!isPlaced(old) || !isPlaced(now)) return [];
  const [before, after] = [findBackupZone(old), findBackupZone(now)];
  if (!before?.isCertain)
    return after?.isCertain ? [`Worse: every backup now stays in zone ${after.zone}`] : [];
  if (after === null) return [`Better: backups are no longer only in zone ${before.zone}`];
  return after.isCertain
    ? []
    : [`Better, if the target of the backups is outside zone ${after.zone}`];
}

function listTools({ files }: DiffInput): string {
  return [...(files ?? [])]
    .filter(([path]) => path.startsWith('tools/'))
    .sort()
    .join();
}

/**
 * Whether every executable file is exactly what this release generates from the bundle's plan. Documents may differ.
 */
function isAsGenerated({ plan, scripts, files }: DiffInput): boolean {
  if (files === null) return true; // a plan.json is shown with this release's scripts
  const own = readOwnPlan(plan);
  if (own === null) return false;
  const expected = listGeneratedSums(own);
  return (
    [...files].every(([path, sum]) => isDocument(path) || expected.get(path) === sum) &&
    [...scripts].every(([path, readText]) => expected.get(path) === sha256(readText() ?? ''))
  );
}
