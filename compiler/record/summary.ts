// Builds the summary at the top of a post-mortem, one for each recovery in the logs.

import { compareText } from '../text/characters.ts';
import { pluralize } from '../text/pluralize.ts';
import { listDroppedNodesAndDatabases } from './drops.ts';
import {
  attribute,
  createMilestone,
  getEnd,
  type Milestone,
  type PlacedFact,
} from './milestone.ts';
import { listLeftOutData, listNodeHistories, type NodeHistory } from './nodes.ts';
import { getScriptAction, isRemoval, type Run } from './run.ts';

export interface Summary {
  readonly plan: string;
  readonly incident: number;
  readonly began: string;
  readonly events: readonly Milestone[];
  readonly nodes: readonly NodeHistory[];
  readonly verdict: {
    /** Whether the last verification of the cluster passed. False if there was none. */
    readonly isVerified: boolean;
    readonly text: string;
    /** The most recent verification result of each database. */
    readonly databases: readonly {
      readonly database: string;
      readonly time: string;
      readonly status: string;
      readonly work: readonly string[];
    }[];
  };
}

/** Summarizes each recovery. The runs and the facts must both be sorted by time. */
export function summarizeRecoveries(
  runs: readonly Run[],
  facts: readonly PlacedFact[],
): readonly Summary[] {
  const groups = groupRunsByRecovery(runs);
  return groups.map((group, index) => {
    const [from, until] = [index === 0 ? '' : group[0].began, groups[index + 1]?.[0].began];
    const own = facts.filter(({ origin, time }) =>
      origin === undefined
        ? time >= from && (until === undefined || time < until)
        : group.includes(origin),
    );
    const { plan, incident, began } = group.find(isPhaseOne) ?? group[0];
    const events = [
      ...listOperatorDecisions(group, own),
      ...findQuorumReturn(group, own),
      ...listSplitBrains(own),
      ...listPromotionsAndRepairs(own),
      ...listUnfinishedChanges(own),
      ...listLeftOutData(own),
      ...listDroppedNodesAndDatabases(group, own),
      ...group
        .filter((run) => isRollback(run) && run.status === 0)
        .map((run) =>
          createMilestone('rollback', getEnd(run), 'The recovery was rolled back on this host'),
        ),
    ].sort((a, b) => compareText(a.time, b.time));
    const verdict = summarizeLastVerification(group, own);
    return { plan, incident, began, events, nodes: listNodeHistories(own, events), verdict };
  });
}

const isPhaseOne = (run: Run) => getScriptAction(run) === 'prepare';
const isRollback = (run: Run) => getScriptAction(run) === 'undo';

/**
 * Groups the script runs by recovery. A recovery begins with phase 1 or, if quorum has held, with a removal. Other
 * scripts cannot start a group, because they do not always log which recovery they belong to.
 */
function groupRunsByRecovery(runs: readonly Run[]): readonly (readonly [Run, ...Run[]])[] {
  const canBegin = (run: Run) => isPhaseOne(run) || isRemoval(run);
  const groups: [Run, ...Run[]][] = [];
  for (const run of runs) {
    const current = groups.at(-1);
    const first = current?.find(canBegin) ?? run;
    const isNew = canBegin(run) && (first.plan !== run.plan || first.incident !== run.incident);
    if (current === undefined || isNew) groups.push([run]);
    else current.push(run);
  }
  return groups;
}

/** Finds when quorum came back. etcd runs inside the Control Plane, so this is also when the API came back. */
function findQuorumReturn(
  runs: readonly Run[],
  facts: readonly PlacedFact[],
): readonly Milestone[] {
  const started = runs.find((run) => getScriptAction(run) === 'start' && run.status === 0);
  const at = facts.find(({ kind }) => kind === 'api') ?? (started && getEnd(started));
  if (at === undefined) return [];
  const first = runs.find(isPhaseOne);
  const seconds = first && (Date.parse(at.time) - Date.parse(first.began)) / 1000;
  const after = seconds === undefined ? '' : `, ${seconds} s after phase 1 began`;
  return [createMilestone('quorum', at, `Quorum and the API were back${after}`)];
}

/** The options that express a decision of the operator, each with the words that describe it in the summary. */
const decidingOptions: Readonly<Record<string, string>> = {
  '--from': 'restore the backup',
  '--no-partition': 'rule out a network partition',
  '--hold-promotions': 'hold every node with replicas',
  '--promote': 'promote',
  '--reattach': 'reattach',
  '--rebuild': 'rebuild',
  '--approve': 'approve the repair plan',
  '--accept': 'accept the findings',
  '--source-of-truth': 'take the rows of',
  '--accept-divergence': 'accept differing rows in',
  '--skip-verification': 'skip the verification of',
  '--open-node': 'open without checks',
  '--restore-database': 'restore the database',
  '--delete-database': 'delete the database',
  '--cancel-task': 'cancel the task of',
};

function createDecision(
  at: Pick<Milestone, 'time' | 'host'>,
  text: string,
  user: string | null | undefined,
): Milestone {
  return { ...createMilestone('decision', at, text), ...(user && { user }) };
}

function listOperatorDecisions(
  runs: readonly Run[],
  facts: readonly PlacedFact[],
): readonly Milestone[] {
  const hostDecisions = listHostDecisions(runs, facts);
  // Older scripts do not log decisions, but their `--also` option shows which hosts the operator chose to remove.
  const options =
    hostDecisions.length > 0 ? decidingOptions : { ...decidingOptions, '--also': 'remove' };
  const chosen = runs.flatMap((run) => {
    const words = run.arguments.flatMap((word) => word.split(/(?<=^--[a-z-]+)=/u));
    return words.flatMap((word, index) => {
      if (!Object.hasOwn(options, word)) return [];
      const next = words[index + 1] ?? '';
      const values = next.startsWith('--') ? [] : next.split(',').filter(Boolean);
      const text = `The operator decided to ${options[word]} ${values.join(', ')}`.trimEnd();
      return createDecision({ host: run.host, time: run.began }, text, run.user);
    });
  });
  const fenced = facts.flatMap((fact) => {
    if (fact.kind !== 'fenced') return [];
    const text = `The operator confirmed as fenced: ${fact.text.replaceAll(' ', ', ')}`;
    return createDecision(fact, text, fact.origin?.user);
  });
  const isFirst = ({ text }: Milestone, index: number, all: readonly Milestone[]) =>
    all.findIndex((each) => each.text === text) === index;
  return [...[...fenced, ...chosen].filter(isFirst), ...hostDecisions];
}

/**
 * Lists the operator's decisions about lost hosts. Each logged decision line repeats the earlier decisions that still
 * apply, so only its differences from the previous line are listed.
 */
function listHostDecisions(
  runs: readonly Run[],
  facts: readonly PlacedFact[],
): readonly Milestone[] {
  const lines = facts.filter((fact) => fact.kind === 'decisions');
  return lines.flatMap((line, index) => {
    const earlier = lines[index - 1]?.decisionByHost;
    const isRemoved = (host: string) =>
      runs.some(
        (run) =>
          getScriptAction(run) === `remove:${host}` && run.began <= line.time && run.status === 0,
      );
    const changes = [
      ...Object.entries(line.decisionByHost)
        .filter(([host, decision]) => earlier?.[host] !== decision)
        .map(([host, decision]) => `${decision} ${host}`),
      ...Object.keys(earlier ?? {})
        .filter((host) => !Object.hasOwn(line.decisionByHost, host) && !isRemoved(host))
        .map((host) => `keep ${host} after all`),
    ];
    if (changes.length === 0 && earlier !== undefined) return [];
    const text = changes.join(', ') || 'wait for the lost hosts to return';
    return createDecision(line, `The operator decided to ${text}`, line.user ?? line.origin?.user);
  });
}

function listPromotionsAndRepairs(facts: readonly PlacedFact[]): readonly Milestone[] {
  const candidates = facts.filter((fact) => fact.kind === 'candidate');
  const promotions = facts.filter((fact) => fact.kind === 'promotion');
  return facts.flatMap((fact) => {
    if (fact.kind === 'repair') return createMilestone('repair', fact, fact.text);
    if (fact.kind !== 'promotion') return [];
    // A run that continues an interrupted promotion logs it again, so list each instance only once.
    if (promotions.find(({ instance }) => instance === fact.instance) !== fact) return [];
    const choice = candidates.findLast(({ instance }) => instance === fact.instance);
    const where = choice === undefined ? '' : ` on ${choice.instanceHost}`;
    const leftOut = choice?.without?.join(', ') ?? '';
    const text = `Promoted ${fact.instance}${where} to primary of ${fact.node}${leftOut && `, without any commit that only ${leftOut} had`}`;
    return attribute(createMilestone('promotion', fact, text), fact.node, (choice ?? fact).origin);
  });
}

/** Lists each host that was found running the old etcd cluster (split brain), with the time of the first sighting. */
function listSplitBrains(facts: readonly PlacedFact[]): readonly Milestone[] {
  const sightings = facts.flatMap((fact) => (fact.kind === 'split-brain' ? fact : []));
  return sightings
    .filter((fact) => sightings.find(({ text }) => text === fact.text) === fact)
    .map((fact) =>
      createMilestone(
        'split-brain',
        fact,
        `Split brain: the old cluster was running on ${fact.text}`,
      ),
    );
}

/**
 * Lists the promotions and repairs that began, but have no logged end. They may still have happened, because Patroni
 * and Postgres carry on even if the script dies.
 */
function listUnfinishedChanges(facts: readonly PlacedFact[]): readonly Milestone[] {
  return facts.flatMap((fact) => {
    if (fact.kind === 'repairing' && fact.origin?.status !== 0) {
      const hasEnded = facts.some(
        (each) =>
          each.kind === 'repair' && each.origin === fact.origin && each.database === fact.text,
      );
      const text = `Possibly changed, by a repair that did not finish: the rows of database ${fact.text}`;
      return hasEnded ? [] : createMilestone('repair', fact, text);
    }
    if (fact.kind !== 'candidate' || fact.node === undefined) return [];
    const hasEnded = facts.some(
      (each) => each.kind === 'promotion' && each.instance === fact.instance,
    );
    const text = `Possibly promoted, by a run that did not see the result: ${fact.instance} on ${fact.instanceHost} to primary of ${fact.node}`;
    return hasEnded
      ? []
      : attribute(createMilestone('promotion', fact, text), fact.node, fact.origin);
  });
}

function summarizeLastVerification(
  runs: readonly Run[],
  facts: readonly PlacedFact[],
): Summary['verdict'] {
  const rows = facts.flatMap((fact) => {
    if (fact.kind !== 'database') return [];
    const { database, time, status, work } = fact;
    return [[database, { database, time, status, work }] as const];
  });
  const databases = [...new Map(rows).values()];
  const last = runs.filter((run) => getScriptAction(run) === 'verify').at(-1);
  if (last === undefined) {
    const text = 'These logs contain no verification of the cluster.';
    return { isVerified: false, text, databases };
  }
  // After all checks have passed, a power cut can lose the end of the log, and a database that needs a decision makes
  // the status 3. The `verified` event then counts as the end of the run.
  const passed = facts.find(
    ({ kind, origin }) => kind === 'verified' && origin === last && (last.status ?? 3) === 3,
  );
  const isVerified = last.status === 0 || passed !== undefined;
  const { time, host } = passed ?? getEnd(last);
  const [tolerance] = facts.flatMap((fact) =>
    fact.kind === 'tolerance' && fact.origin === last ? fact.text : [],
  );
  const later =
    last.ended === null && !isVerified
      ? []
      : runs.filter((run) => run !== last && run.began >= time);
  const failed = later.filter(({ status }) => status !== 0).length;
  const sentences = [
    isVerified
      ? `The cluster passed its last verification, at ${time} on ${host}.`
      : `The cluster did NOT pass its last verification, at ${time} on ${host} (${last.failure}).`,
    tolerance && `${tolerance}.`,
    later.length > 0 &&
      `${pluralize(later.length, 'run')} followed it${failed > 0 ? `, of which ${failed} did not succeed` : ''}.`,
  ];
  return { isVerified, text: sentences.filter(Boolean).join(' '), databases };
}
