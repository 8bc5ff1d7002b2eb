import { createHash } from 'node:crypto';

/** Each draw depends only on the seed and on its name, so a new draw leaves the others as they are. */
export function createRandom(seed: number) {
  const below = (name: string, limit: number) =>
    createHash('sha256').update(`${seed} ${name}`).digest().readUInt32BE() % limit;
  return {
    below,
    chance: (name: string, percent: number) => below(name, 100) < percent,
    pick: <const T>(name: string, values: readonly T[]) => values[below(name, values.length)] as T,
  };
}

export type Random = ReturnType<typeof createRandom>;
