// Plan -> triage.sh, and what watches the cluster before an incident. They only look, and depend on the cluster alone
// and not on the recovery host: they are the same files in every folder of a bundle.

import type { Host } from '../cluster/hosts.ts';
import { apiTls, apiUrl, clientUrl, peerUrl } from '../plan/addresses.ts';
import type { Plan } from '../plan/ir.ts';
import { render } from './render.ts';
import { renderStandalone } from './scripts/link.ts';
import type { EmittedFile } from './scripts/script.ts';
import { createViewBuilder } from './scripts/view.ts';
import type { Templates } from './templates.ts';

/** triage.sh, before/watch.sh and its alert rules. The same cluster gives the same bytes. */
export function emitTriage(plan: Plan, templates: Templates): readonly EmittedFile[] {
  const { cluster, recovery } = plan;
  const [first] = plan.scripts;
  if (first === undefined) throw new Error('a plan without scripts');
  const shared = createViewBuilder(plan).viewOf(first);
  const view = {
    cluster: cluster.name,
    inventory: plan.inventory,
    snapshotFile: recovery.snapshot.path ?? '',
    start: render(templates.start, shared).trimEnd(),
    apiTls: apiTls(cluster.api),
    hosts: cluster.hosts.map(({ id, addresses }) => [id, ...addresses].join(' ')),
    addresses: cluster.hosts.flatMap((host) =>
      host.addresses.map((address) => {
        const at: Host = { ...host, addresses: [address] };
        const urls = [apiUrl(cluster.api, at), clientUrl(at), peerUrl(at)];
        return [host.id, host.mode, host.service, address, ...urls, host.dataDirectory].join(' ');
      }),
    ),
    servers: cluster.hosts.filter(({ mode }) => mode === 'server').map(({ id }) => id),
    compare: templates.compare.trimEnd(),
    functions: '',
  };
  const text = renderStandalone(plan, templates, templates.triage, { view });
  return [
    { path: 'triage.sh', mode: 0o755, text },
    { path: 'before/watch.sh', mode: 0o755, text: render(templates.watch, view) },
    { path: 'before/alerts.yml', mode: 0o644, text: render(templates.alerts, view) },
  ];
}
