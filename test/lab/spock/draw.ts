// Turns names on the command line into a series of incidents.

import { createHash } from 'node:crypto';
import { recipeSurvivor } from './recipe.ts';
import { basicShapes, type ShapeName, shapes, variations } from './shapes.ts';

export type Draw = {
  /** `finish` loses nothing: it continues the last recovery of a kept cluster. */
  readonly shape: ShapeName | 'finish';
  readonly isIdle: boolean;
  /** Whether the backup script runs before the loss. */
  readonly hasBackup: boolean;
  /** Whether n3 has had rows of its own since before the loss. */
  readonly hasDrift: boolean;
  readonly hasPgbench: boolean;
  /** Whether the operator follows the manual on a terminal, instead of the printed advice. */
  readonly followsRecipe: boolean;
  /** Whether the registry, and the name server, keep answering. */
  readonly hasRegistry: boolean;
  readonly hasNameServer: boolean;
  /** Whether the set-up shortens the Swarm's snapshot interval, which then stays short. */
  readonly hasQuickRevival: boolean;
  /** Whether ordinary failures follow the recovery. */
  readonly hasNextFailures: boolean;
  /** Whether new servers lose power during the recovery. */
  readonly hasPowerCuts: boolean;
  /** Whether the corrected stack file is deployed after the recovery. */
  readonly hasDeploy: boolean;
  /** The hosts in the order in which they are considered as the survivor. */
  readonly survivors: readonly string[];
};

const shapeNames = Object.keys(shapes) as readonly ShapeName[];
const knownWords =
  'idle no-backup drift pgbench recipe registry no-dns slow next cuts deploy'.split(' ');
const hosts = ['host-1', 'host-2', 'host-3'];

/** The same key gives the same order. */
function shuffle<T>(items: readonly T[], key: string): readonly [T, ...T[]] {
  const rank = (index: number): string =>
    createHash('sha256').update(`${key} ${index}`).digest('hex');
  const ranked = items.map((item, index) => ({ item, rank: rank(index) }));
  return ranked.sort((a, b) => a.rank.localeCompare(b.rank)).map(({ item }) => item) as [T, ...T[]];
}

/** Parses `SHAPE[:WORD...][:HOST]`. Without a host, `key` chooses the survivor. */
export function parseDraw(text: string, key: string): Draw {
  const [name, ...words] = text.split(':');
  const shape = [...shapeNames, 'finish' as const].find((one) => one === name);
  if (shape === undefined || words.some((word) => ![...knownWords, ...hosts].includes(word))) {
    throw new Error(`no incident ${text}`);
  }
  const followsRecipe = words.includes('recipe');
  if (followsRecipe && (shape === 'finish' || shapes[shape].recipe === undefined))
    throw new Error(`the lab follows no recipe for ${shape}`);
  if (words.includes('cuts') && (!['destroyed', 'finish'].includes(shape) || followsRecipe))
    throw new Error('cuts goes only with destroyed or finish, and not with recipe');
  const named = followsRecipe ? [recipeSurvivor] : words.filter((word) => hosts.includes(word));
  const isVariation = ['destroyed', ...variations].includes(shape);
  const usual = isVariation ? [shape === 'partition' ? 'host-1' : 'host-2'] : shuffle(hosts, key);
  return {
    shape,
    isIdle: words.includes('idle'),
    hasBackup: !words.includes('no-backup'),
    hasDrift: words.includes('drift'),
    hasPgbench: words.includes('pgbench'),
    followsRecipe,
    hasRegistry: words.includes('registry'),
    hasNameServer: !words.includes('no-dns'),
    hasQuickRevival: !words.includes('slow'),
    hasNextFailures: words.includes('next'),
    hasPowerCuts: words.includes('cuts'),
    hasDeploy: words.includes('deploy'),
    survivors: named.length > 0 ? named : usual,
  };
}

/** Every shape under load, then every shape idle. */
export const everyShape: readonly string[] = [
  ...basicShapes,
  ...basicShapes.map((name) => `${name}:idle`),
];

/** The name that {@link parseDraw} accepts for the same incident. */
export function nameDraw(draw: Draw, survivor?: string): string {
  const words = [
    draw.shape,
    draw.isIdle && 'idle',
    !draw.hasBackup && 'no-backup',
    draw.hasDrift && 'drift',
    draw.hasPgbench && 'pgbench',
    draw.followsRecipe && 'recipe',
    draw.hasRegistry && 'registry',
    !draw.hasNameServer && 'no-dns',
    !draw.hasQuickRevival && 'slow',
    draw.hasNextFailures && 'next',
    draw.hasPowerCuts && 'cuts',
    draw.hasDeploy && 'deploy',
    survivor,
  ];
  return words.filter(Boolean).join(':');
}
