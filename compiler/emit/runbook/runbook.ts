// Plan -> the runbook that an operator follows; plans before an incident -> README.md to choose one.

import type { Host } from '../../cluster/hosts.ts';
import { runName } from '../../plan/addresses.ts';
import type { Plan, Role } from '../../plan/ir.ts';
import { hasDisk } from '../../plan/scripts.ts';
import { toolPath } from '../../tools/tool.ts';
import type { ScriptSummary } from '../parts.ts';
import { render } from '../render.ts';
import type { Templates } from '../templates.ts';
import { code, type Inline, joinSpans, sentence } from './inline.ts';

/** What each script says about itself, by its path. */
export type ScriptSummaries = ReadonlyMap<string, ScriptSummary>;

/** What both forms of the runbook say. */
export type RunbookView = ReturnType<typeof buildRunbookView>;

/** What the runbook of a plan says. */
export function buildRunbookView(plan: Plan, pages: ScriptSummaries) {
  const { cluster, recovery, quorum, scripts } = plan;
  const known = new Map(scripts.map((script) => [`${script.role} ${script.subject}`, script]));
  const scriptsOf = (id: string, ...roles: readonly Role[]) =>
    roles.flatMap((role) => known.get(`${role} ${id}`) ?? []);
  const total = cluster.hosts.some(({ id, state }) => id === recovery.host && state === 'replaced');
  const salvages = !total && /^(?:freshest|salvage)$/u.test(recovery.snapshot.source);
  const first = scripts[0]?.path ?? '';
  return {
    cluster: cluster.name,
    plan: plan.name,
    compiler: plan.compiler,
    recovery: recovery.host,
    notes: linesOf(cluster.notes),
    summary: [
      { name: 'quorum', text: [quorum.words] },
      { name: 'recovery host', text: [`${recovery.host}: ${recovery.because}`] },
      { name: 'snapshot', text: snapshotWords(plan) },
      { name: 'other server hosts', text: [wayWords[recovery.rejoin]] },
    ],
    hosts: cluster.hosts.map((host) => ({
      id: host.id,
      mode: host.mode,
      addresses: host.addresses.join(', '),
      state: host.state ?? 'not declared',
      ...wayOf(host, recovery.host, (...roles) =>
        scriptsOf(host.id, ...roles).some(({ when }) => when === 'always'),
      ),
    })),
    hostNotes: cluster.hosts
      .filter(({ notes }) => notes !== null)
      .map(({ id, notes }) => ({ id, lines: linesOf(notes) })),
    votes: {
      all: quorum.servers.length,
      needed: quorum.threshold,
      alive:
        quorum.verdict === 'lost'
          ? quorum.servers.length - quorum.lost.length
          : `fewer than ${quorum.threshold}`,
    },
    situations: situationsOf(plan, total, first),
    fencedHosts: cluster.hosts
      .filter(({ id, mode }) => mode === 'server' && id !== recovery.host)
      .map(fenceWords),
    needs: needsOf(plan),
    costs: costsOf(plan),
    logIns: logInsOf(plan, pages),
    neverReturns: cluster.hosts.flatMap(({ id }) => {
      const [removal] = scriptsOf(id, 'remove');
      if (removal === undefined) return [];
      const joins = scriptsOf(id, 'join', 'client-clear', 'client-join').map(({ path }) =>
        code(path),
      );
      const join = joins.length === 0 ? ['add it as a new host'] : joinSpans(joins, ', then ');
      return [{ id, removal: removal.path, join }];
    }),
    first,
    salvages,
    hours: { snapshot: plan.cluster.before.hour, rehearse: (plan.cluster.before.hour + 1) % 24 },
    folder: `plan-recovery/${runName(plan)}-1/before`,
    oldServices: total
      ? []
      : cluster.hosts.filter(({ mode }) => mode === 'server').map(({ service }) => service),
  };
}

/** RUNBOOK.md. */
export function emitRunbook(view: RunbookView, templates: Templates): string {
  return render(templates.runbook, view);
}

function linesOf(notes: string | null): readonly string[] {
  return notes?.split('\n') ?? [];
}

const wayWords = {
  evidence: 'come back with their disks; one that cannot is removed and joined',
  guide: 'are removed and joined, as in the guide',
} as const;

function snapshotWords({ recovery: { snapshot } }: Plan): Inline {
  const pinned =
    snapshot.sha256 === null ? [] : sentence`, pinned to sha256 ${code(snapshot.sha256)}`;
  const file = [code(snapshot.path ?? ''), ...pinned];
  switch (snapshot.source) {
    case 'salvage':
      return ['saved from the data of the recovery host'];
    case 'freshest':
      return snapshot.path === null
        ? ['saved from the data of the recovery host: everything that it had received']
        : sentence`the fresher of two: saved from the data of the recovery host, or ${file}`;
    case 'saved':
      return sentence`the saved snapshot ${file}`;
    case 'raw':
      return sentence`the raw copy ${file}; a raw copy contains no hash`;
  }
}

/** What becomes of a host on the expected way, and whether it is in the cluster at its end. */
function wayOf(host: Host, chosen: string, has: (...roles: readonly Role[]) => boolean) {
  if (host.id === chosen) return { way: 'recovery host', back: true };
  const keeps = host.mode === 'client' && hasDisk(host);
  const ways = [
    [has('reattach'), 'brought back'],
    [has('remove'), 'removed'],
    [has('join', 'client-join'), 'joined again'],
    [keeps, host.state === 'alive' ? 'checked, left alone' : 'started'],
  ] as const;
  const words = ways.filter(([taken]) => taken).map(([, way]) => way);
  const isCertain = host.state !== null && host.state !== 'lost';
  return {
    way: words.join(', ') + (isCertain ? '' : ' if it comes back with its disk'),
    back: keeps || has('reattach', 'join', 'client-join'),
  };
}

/** How to find out whether this is the right bundle, and which one is if not. */
function situationsOf(
  { quorum: { servers, threshold, verdict }, recovery }: Plan,
  total: boolean,
  first: string,
) {
  const { length } = servers;
  const setting = sentence`compile it (${code('host')} of ${code('recovery')} in the inventory)`;
  const other = verdict === 'lost' ? setting : sentence`the folder of that name, or ${setting}`;
  return [
    {
      found: `${threshold} or more of the ${length} server hosts are up`,
      use: ['No runbook: etcd elects a leader automatically. Repair the single hosts instead'],
    },
    {
      found: total
        ? `No server host is left, and ${recovery.host} is a new machine`
        : `Fewer than ${threshold} are up, and ${recovery.host} is there with its disk`,
      use: sentence`This runbook, from its first script on: ${code(first)}`,
    },
    ...(length === 1
      ? []
      : [
          {
            found: total
              ? 'A server host comes back with its disk'
              : `Another server host holds more than ${recovery.host}, or ${recovery.host} or its disk is lost`,
            use: sentence`The bundle of a host that is up and holds the most: ${other}`,
          },
          {
            found: 'A recovery was started with another bundle',
            use: ['Continue with that one: two recovery hosts are two clusters'],
          },
        ]),
  ];
}

/** Each server host other than the recovery host could be part of the old quorum. */
function fenceWords({ id, addresses, state }: Host): string {
  const name = `${id} (${addresses.join(', ')})`;
  const [on, off] = ['leave it on', 'keep it off or disconnected until you run its own script'];
  if (state === null) return `${name}: if it is up, ${on}; if it is down, ${off}`;
  return state === 'alive' ? `${name} is up: ${on}` : `${name} is down: ${off}`;
}

function needsOf({ tools, cluster: { api, stackFile }, recovery }: Plan): readonly Inline[] {
  const { host, snapshot, toolsDirectory } = recovery;
  const directory = code(toolsDirectory ?? '/usr/local/bin');
  const files = api.scheme === 'https' ? [api.caCert, api.clientCert, api.clientKey].map(code) : [];
  return [
    ['bash 4.4, Docker Engine 20.10, jq 1.6, curl, openssl and the GNU coreutils, or newer'],
    tools === undefined
      ? sentence`etcd, etcdctl and etcdutl of release 3.6, for example in ${directory}. Not 3.7: the Control Plane cannot read its data`
      : sentence`nothing else: ${joinSpans(
          tools.map((tool) => code(toolPath(tool))),
          ', ',
        )} are in this bundle`,
    ...(files.length === 0 ? [] : [sentence`the certificates ${joinSpans(files, ', ')}`]),
    ...(snapshot.path === null ? [] : [sentence`on ${host}: the snapshot ${code(snapshot.path)}`]),
    ...(stackFile === null ? [] : [sentence`on ${host}: the stack file ${code(stackFile)}`]),
  ];
}

/** The consequences of options in the inventory; none for the defaults. */
function costsOf({ recovery }: Plan) {
  const costs: readonly (readonly [boolean, string, string])[] = [
    [
      recovery.rewriteMembership === 'skip',
      'The trial start on loopback is skipped.',
      'Whether the restored data can start is known only when the service starts.',
    ],
    [
      recovery.tokenWindow === 0,
      'There is no token window.',
      'Databases and client hosts that survived keep their old logins and stay read-only: restart them after phase 4.',
    ],
    [
      recovery.revisionBump === null,
      'Revisions are not raised.',
      'Watchers that have seen later revisions than the snapshot miss changes: restart them.',
    ],
    [
      recovery.rejoin === 'guide',
      'Every other server host is removed and joined.',
      'This takes it out of every database and stops its Postgres. Add it to its databases again afterwards.',
    ],
    [
      recovery.restart === 'all-at-once',
      'Phase 8 restarts all hosts at once.',
      'The API is down meanwhile.',
    ],
    [
      recovery.restart === 'none',
      'Phase 8 restarts nothing.',
      'A client host may still use etcd endpoints from before the incident.',
    ],
  ];
  return costs.filter(([chosen]) => chosen).map(([, title, text]) => ({ title, text }));
}

/** The expected scripts, by log-in: each change of the host begins a new one. */
function logInsOf({ scripts, cluster, recovery }: Plan, pages: ScriptSummaries) {
  const hosts = new Map(cluster.hosts.map((host) => [host.id, host]));
  // `before`: what to do first; empty for nothing.
  const logIns: {
    number: number;
    host: string;
    address: string;
    before: string;
    scripts: object[];
  }[] = [];
  for (const { path, host: id, role, when } of scripts) {
    const page = pages.get(path);
    if (when !== 'always' || page === undefined) continue;
    if (logIns.at(-1)?.host !== id) {
      const { state = null, addresses = [''] } = hosts.get(id) ?? {};
      const before =
        id === recovery.host || state === 'alive'
          ? ''
          : state === 'replaced'
            ? 'Connect the new machine first, with Docker installed. '
            : 'Power it on or connect it first. If it never returns, skip this log-in. ';
      logIns.push({
        number: logIns.length + 1,
        host: id,
        address: addresses[0],
        before,
        scripts: [],
      });
    }
    logIns.at(-1)?.scripts.push({ path, ...page, duration: durationOf(role, recovery) });
  }
  return logIns;
}

/** Typical durations in the lab. */
function durationOf(role: Role, { tokenWindow, restart }: Plan['recovery']): string {
  if (role === 'rewrite' && tokenWindow > 0) return `${tokenWindow + 2} to ${tokenWindow + 10} s`;
  if (role === 'restore') return 'A few seconds, and 6 s for each GiB';
  if (role === 'verify' && restart !== 'none') return '30 s to 2 min';
  if (role === 'reattach' || role === 'join') return '20 s to 1 min';
  return '5 to 30 s';
}

/** README.md of bundles for before an incident: which of them to use. */
export function emitChoice(plans: readonly Plan[], templates: Templates): string {
  const [plan] = plans;
  if (plan === undefined) throw new Error('no plan to choose from');
  return render(templates.choice, {
    cluster: plan.cluster.name,
    compiler: plan.compiler,
    words: plan.quorum.words,
    notes: linesOf(plan.cluster.notes),
    threshold: plan.quorum.threshold,
    servers: plan.quorum.servers.length,
    candidates: plans.map(({ recovery: { host }, cluster, scripts: [first] }) => ({
      host,
      address: cluster.hosts.find(({ id }) => id === host)?.addresses[0] ?? '',
      first: `${host}/${first?.path ?? ''}`,
    })),
  });
}
