// Builds the values for the template of REVIEW.md, the document that a colleague signs to approve one cluster's bundle.

import type { Host } from '../cluster/hosts.ts';
import { assessZonesWithAllHostsUp, type ZoneLoss } from '../cluster/zones.ts';
import { code } from '../emit/runbook/inline.ts';
import { buildPlanView } from '../emit/scripts/view.ts';
import { apiUrl } from '../plan/addresses.ts';
import type { Plan } from '../plan/ir.ts';
import { getFirstRecoveryHost } from '../plan/steps.ts';
import { describeSettingEffect, listUncoveredRisks } from '../settings/consequences.ts';
import { formatValue, listSettings, readInventory, type Setting } from '../settings/list.ts';
import { toolPath } from '../tools/tool.ts';
import { abbreviateList } from './summary.ts';

/**
 * Matches the settings that REVIEW.md leaves out of its list of settings, because they are shown elsewhere. The table
 * of hosts shows the state, data directory and zone. The runbook shows the notes, and why the recovery host was chosen.
 */
const shownElsewhere = /^hosts\[\]\.(?:state|dataDirectory|zone)$|notes$|^recovery\.because$/u;

/** Returns the values that the template of REVIEW.md reads. */
export function buildClusterView(plan: Plan) {
  const inventory = readInventory(plan);
  if (inventory === null) throw new Error('the values in plan.json do not form a valid inventory');
  const { cluster, recovery } = plan;
  const host = cluster.hosts.find(({ id }) => id === getFirstRecoveryHost(plan)) as Host;
  const covered = { ...inventory.recovery, host: recovery.host };
  const planView = buildPlanView(plan);
  const zones = assessZonesWithAllHostsUp(cluster.hosts).map(describeZoneLoss);
  const settings = describeSettings(inventory);
  const shortcomings = listUncoveredRisks({ ...inventory, recovery: covered });
  return {
    ...planView,
    offHost: [code(planView.backup.offHost)],
    clients: cluster.hosts.some(({ mode }) => mode === 'client'),
    apiUrl: apiUrl(cluster.api, host),
    tls: cluster.api.scheme === 'https' && cluster.api,
    hostRows: cluster.hosts.map((each) => buildHostRow(each, zones.length > 0)),
    zones,
    settings,
    shortcomings: shortcomings.map((shortcoming) => ({ ...shortcoming, text: [shortcoming.text] })),
    hasWarnings: [...settings, ...shortcomings].some(({ isWarning }) => isWarning),
    rejoinsByRemoval: recovery.rejoin === 'guide',
    tools: (plan.tools ?? []).map((tool) => ({ ...tool, path: toolPath(tool) })),
  };
}

function describeZoneLoss({ zone, hosts, alive, verdict }: ZoneLoss) {
  return {
    zone,
    hosts: abbreviateList(hosts),
    alive: alive.join(', ') || 'none',
    outcome: { kept: 'Holds', lost: 'Is lost', unknown: 'Depends on the servers without a zone' }[
      verdict
    ],
  };
}

function buildHostRow(
  { id, addresses, mode, state, dataDirectory, zone }: Host,
  hasZones: boolean,
) {
  return {
    id,
    zone: zone ?? (hasZones ? 'not set' : null),
    address: [code(addresses.join(', '))],
    role: state === null ? mode : `${mode}, ${state.replace('gone', 'retired')}`,
    directory: [dataDirectory],
  };
}

/**
 * Describes the settings that differ from their defaults, warnings first. A per-host setting is listed once, with the
 * values of all hosts.
 */
function describeSettings(inventory: Parameters<typeof listSettings>[0]) {
  const groups = new Map<string, [Setting, ...Setting[]]>();
  for (const setting of listSettings(inventory)) {
    if (setting.isDefault || shownElsewhere.test(setting.key)) continue;
    const group = groups.get(setting.key);
    if (group === undefined) groups.set(setting.key, [setting]);
    else group.push(setting);
  }
  const formatItem = ({ key, host, value }: Setting) =>
    formatValue(value, key) + (host ? ` on ${host}` : '');
  return [...groups]
    .map(([key, group]) => {
      const { text, isWarning } = describeSettingEffect(inventory, group[0]);
      const { defaultValue } = group[0];
      const usual = typeof defaultValue === 'object' ? null : [code(formatValue(defaultValue))];
      return {
        key,
        usual,
        value: [code(abbreviateList(group.map(formatItem)))],
        text: [text],
        isWarning,
      };
    })
    .sort((a, b) => Number(b.isWarning) - Number(a.isWarning));
}
