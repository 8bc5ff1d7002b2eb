// Defines the JSON events that the scripts log (see templates/functions/01-base/events.sh), and their meaning for the
// post-mortem. Logs of every release must stay readable, so never remove an event or a field.

import * as z from 'zod';
import { pluralize } from '../text/pluralize.ts';
import type { Finding } from './entry.ts';

const text = z.string();
const count = z.string().regex(/^\d+$/u).transform(Number);
/** A list in an event. The scripts write it as one string, separated by spaces or commas. */
const list = z.string().transform((items) => items.split(/[ ,]/u).filter(Boolean));
const event = <Kind extends string, Fields extends z.ZodRawShape>(kind: Kind, fields: Fields) =>
  z.object({ event: z.literal(kind), ...fields });

export const eventSchema = z.discriminatedUnion('event', [
  event('start', { recovery: text, arguments: text, user: text, login: text }),
  event('step', { title: text }),
  event('error', { text }),
  event('end', { status: count, changes: count }),
  event('fenced', { hosts: list }),
  event('plan', { checksum: text, rule: text, steps: list }),
  event('confirmed', { subject: text, effect: text.optional(), outcome: text }),
  event('decisions', { hosts: list, user: text.optional() }),
  event('loss', { text }),
  event('api', {}),
  event('split-brain', { hosts: list }),
  event('promoting', { node: text, instance: text, host: text, without: list }),
  event('promoted', { node: text, instance: text }),
  event('node', { node: text, state: text, age: count.optional() }),
  event('own-commits', { instance: text, commits: count }),
  event('set-aside', { instance: text, path: text }),
  event('outdated', { instance: text }),
  event('dropping', { database: text, nodes: list }),
  event('dropped', { database: text, nodes: list }),
  event('deleting', { database: text }),
  event('deleted', { database: text }),
  event('repairing', { database: text }),
  event('repaired', { database: text, nodes: text, tables: text }),
  event('unrepaired', { database: text, nodes: text }),
  event('voters', { text }),
  event('verified', {}),
  event('database', { database: text, status: text, work: z.array(text) }),
]);

export type LogEvent = z.infer<typeof eventSchema>;

/**
 * Converts a logged event into facts for the post-mortem. Returns no facts for an event that describes only the script
 * run, such as its start.
 */
export function extractFactsFromEvent(event: LogEvent): readonly Finding[] {
  switch (event.event) {
    case 'start':
    case 'step':
    case 'error':
    case 'end':
    case 'fenced':
      return [];
    case 'plan':
      return [{ kind: 'restore-plan', text: event.checksum }];
    case 'confirmed':
      return [{ kind: 'confirmed', text: `${event.subject} ${event.outcome}` }];
    case 'decisions':
      return [
        {
          kind: 'decisions',
          decisionByHost: Object.fromEntries(event.hosts.map((each) => each.split('='))),
          user: event.user,
        },
      ];
    case 'loss':
      return [{ kind: 'loss', text: event.text }];
    case 'api':
    case 'verified':
      return [{ kind: event.event }];
    case 'split-brain':
      return event.hosts.map((host) => ({ kind: 'split-brain', text: host }));
    case 'promoting':
      return [
        {
          kind: 'candidate',
          node: event.node,
          instance: event.instance,
          instanceHost: event.host,
          without: event.without,
        },
        ...event.without.map(
          (other): Finding => ({
            kind: 'loss',
            text: `any commit to ${event.node} that only ${other} has`,
          }),
        ),
      ];
    case 'promoted':
      return [{ kind: 'promotion', node: event.node, instance: event.instance }];
    case 'node':
      return [{ kind: 'sighting', node: event.node, state: event.state, age: event.age ?? 0 }];
    case 'own-commits':
      return describeLoss(
        event.instance,
        `${pluralize(event.commits, 'commit')} that only ${event.instance} had`,
      );
    case 'outdated':
      return describeLoss(event.instance, `every commit since ${event.instance} was stopped`);
    case 'set-aside':
      return [
        {
          kind: 'left-out',
          instance: event.instance,
          text: `Set the data of ${event.instance} aside, in ${event.path}`,
        },
      ];
    case 'dropping':
      return [{ kind: 'removal', database: event.database, targets: qualifyNodes(event) }];
    case 'dropped':
      return qualifyNodes(event).map((target) => ({ kind: 'dropped', target }));
    case 'deleting':
      return [{ kind: 'removal', database: event.database, targets: [event.database] }];
    case 'deleted':
      return [{ kind: 'dropped', target: event.database }];
    case 'repairing':
      return [{ kind: 'repairing', text: event.database }];
    case 'repaired':
      return [
        {
          kind: 'repair',
          database: event.database,
          text: `Repaired the rows of database ${event.database} on ${event.nodes}. Tables: ${event.tables}`,
        },
      ];
    case 'unrepaired':
      return [
        {
          kind: 'repair',
          database: event.database,
          text: `Undid a repair: restored the rows of database ${event.database} on ${event.nodes}`,
        },
      ];
    case 'voters':
      return [{ kind: 'tolerance', text: event.text }];
    case 'database':
      return [
        { kind: 'database', database: event.database, status: event.status, work: event.work },
      ];
  }
}

function describeLoss(instance: string, text: string): readonly Finding[] {
  return [
    { kind: 'loss', text },
    { kind: 'left-out', instance, text: `The node has gone on without ${text}` },
  ];
}

/** Returns each node's name in the form DATABASE:NODE. */
function qualifyNodes({ database, nodes }: { database: string; nodes: readonly string[] }) {
  return nodes.map((node) => `${database}:${node}`);
}
