// Emits triage.sh, watch.sh and the alert rules.

import type { Host } from '../cluster/hosts.ts';
import { apiUrl, clientUrl, peerUrl } from '../plan/addresses.ts';
import type { Plan } from '../plan/ir.ts';
import { render } from './render.ts';
import { renderStandaloneScript } from './scripts/link.ts';
import type { Option } from './scripts/option.ts';
import type { EmittedFile } from './scripts/script.ts';
import { triageOptions } from './scripts/utility-options.ts';
import type { Templates } from './templates.ts';

/**
 * Monitoring warns when the last backup is this many hours old. The limits tolerate one missed daily backup, or two
 * missed hourly backups.
 */
const backupMaxHours = { daily: 48, hourly: 3 };

export function emitTriageAndMonitoring(plan: Plan, templates: Templates): readonly EmittedFile[] {
  const { name, hosts, api, before, orchestrator, stackFile } = plan.cluster;
  const view = {
    cluster: name,
    systemd: orchestrator === 'systemd',
    endpoints: hosts.flatMap((host) => listEndpoints(plan, host)),
    serverIds: plan.quorum.servers,
    apiFiles: api.scheme === 'https' ? [api.caCert, api.clientCert, api.clientKey] : [],
    backupMaxHours: backupMaxHours[before.schedule],
    stackFile: orchestrator === 'swarm' ? (stackFile ?? 'plan-recovery/stack.yaml') : null,
    programs: [
      {
        name: 'EVIDENCE_JQ',
        text: `${templates.orchestratorEvidence[orchestrator]}\n${templates.evidence.trimEnd()}`,
      },
      { name: 'REPORT_JQ', text: templates.report.trimEnd() },
      { name: 'COMPARE_JQ', text: templates.compare.trimEnd() },
    ],
  };
  const constants = {
    INVENTORY_DIGEST: plan.inventory,
    PLANNED_BACKUP: plan.recovery.snapshot.path ?? '',
    DEADLINE_ETCD: '5', // only a server that has just shown a leader is asked
    DEADLINE_SWARM: '0', // report a Docker error instead of retrying
  };
  const library = templates.monitoringLibrary;
  const renderScript = (template: string, options: readonly Option[]) =>
    renderStandaloneScript(plan, templates, template, options, { view, constants, library });
  return [
    { path: 'triage.sh', mode: 0o755, text: renderScript(templates.triage, triageOptions) },
    { path: 'before/watch.sh', mode: 0o755, text: renderScript(templates.watch, []) },
    { path: 'before/alerts.yml', mode: 0o644, text: render(templates.alerts, view) },
  ];
}

/**
 * Returns a space-separated row for each address of a host, with its URLs. The data directory comes last, because it
 * may contain spaces.
 */
function listEndpoints({ cluster }: Plan, host: Host): readonly string[] {
  return host.addresses.map((address) => {
    const endpoint: Host = { ...host, addresses: [address] };
    const urls = [apiUrl(cluster.api, endpoint), clientUrl(endpoint), peerUrl(endpoint)];
    return [host.id, host.mode, host.service, address, ...urls, host.dataDirectory].join(' ');
  });
}
