import type { Diagnostic } from '../../diagnostics/diagnostic.ts';
import { asRecord } from '../../io/json.ts';
import type { Path } from '../json.ts';
import { recoveryObject, swarmObject, systemdObject } from '../schema.ts';
import {
  type Draft,
  type DraftHost,
  findDuplicates,
  formatHostName,
  type Reporter,
  type Rule,
} from './draft.ts';

export const orchestratorRules: readonly Rule[] = [checkServiceNames, checkOrchestratorSettings];

/** Checks that Swarm service names, including the default names, are unique and have at most 63 characters. */
function checkServiceNames(draft: Draft, report: Reporter): readonly Diagnostic[] {
  if (draft.orchestrator !== 'swarm') return [];
  const stack = draft.swarm.stack;
  const service = (host: DraftHost) => {
    if (host.service === undefined) return undefined;
    if (host.service !== null) return host.service;
    return stack === undefined || host.id === undefined ? undefined : `${stack}_${host.id}`;
  };
  const ids = new Set(findDuplicates(draft.hosts, ({ id }) => id).map(({ host }) => host.index));
  const tooLong = draft.hosts
    .filter((host) => (service(host) ?? '').length > 63)
    .map((host) =>
      report('INV027', ['hosts', host.index, 'id'], {
        what: `the service of ${formatHostName(host)} would be named ${service(host)}`,
        why: 'Swarm allows 63 characters, so the service must have another name.',
        remedy: 'Set "service" to the name that "docker service ls" shows.',
      }),
    );
  // Swarm service names are case-insensitive.
  const twice = findDuplicates(draft.hosts, (host) => service(host)?.toLowerCase())
    // A duplicate host id also duplicates the default service name. Another rule reports that id, so skip it here.
    .filter(({ host }) => host.service !== null || !ids.has(host.index))
    .map(({ host, first }) =>
      report('INV026', ['hosts', host.index, 'service'], {
        what: `${formatHostName(host)} has the same service ${service(host)} as ${formatHostName(first)}`,
        why: 'Stopping one host would also stop the other.',
        remedy: 'Set "service" of each host to the name that "docker service ls" shows.',
      }),
    );
  return [...tooLong, ...twice];
}

/**
 * Rejects settings for the orchestrator that the cluster does not use. Default values are allowed, because plan.json
 * always contains them.
 */
function checkOrchestratorSettings(draft: Draft, report: Reporter): readonly Diagnostic[] {
  const { orchestrator } = draft;
  if (orchestrator === null) return [];
  const unused = orchestrator === 'swarm' ? 'systemd' : 'swarm';
  const defaults = asRecord((unused === 'swarm' ? swarmObject : systemdObject).parse({}));
  const reportUnused = (path: Path, setting: string) =>
    report('INV057', path, {
      what: `${setting} does not apply to the ${orchestrator} orchestrator`,
      why: 'The setting would be ignored.',
      remedy: `Remove it, or set "orchestrator": "${unused}".`,
    });
  const isForeignService = (service: string) =>
    orchestrator === 'swarm' ? service.endsWith('.service') : service !== draft.systemd.unit;
  const { deadlines } = draft.recovery;
  const hasUnusedDeadline =
    unused === 'swarm' &&
    deadlines !== undefined &&
    deadlines.swarm !== recoveryObject.parse({}).deadlines.swarm;
  return [
    ...(hasUnusedDeadline
      ? [reportUnused(['recovery', 'deadlines', 'swarm'], 'recovery.deadlines.swarm')]
      : []),
    ...Object.entries(draft[unused])
      .filter(([key, value]) => value !== defaults[key])
      .map(([key]) => reportUnused([unused, key], `${unused}.${key}`)),
    ...draft.hosts
      .filter(({ service }) => typeof service === 'string' && isForeignService(service))
      .map((host) =>
        reportUnused(
          ['hosts', host.index, 'service'],
          `service "${host.service}" of ${formatHostName(host)}`,
        ),
      ),
  ];
}
