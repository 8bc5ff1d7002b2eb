// Checks file modes, which FAT and some network shares do not preserve.

/** Whether the file at this path of a bundle should be executable, as scripts and tools are. */
export function isExecutable(path: string): boolean {
  return path.endsWith('.sh') || /^tools\/[^/]+\/[^/]+$/u.test(path);
}

/**
 * The file modes that a bundle must not have. Root runs the scripts, so other users must not be able to change them.
 */
const faults: readonly (readonly [string, (path: string, mode: number) => boolean])[] = [
  ['not executable', (path, mode) => isExecutable(path) && (mode & 0o111) === 0],
  ['unexpectedly executable', (path, mode) => !isExecutable(path) && (mode & 0o111) !== 0],
  ['world-writable', (_, mode) => (mode & 0o002) !== 0],
  ['setuid or setgid', (_, mode) => (mode & 0o6000) !== 0],
];

/** Describes the wrong file modes. Each kind of problem is reported once, because a bad copy affects every file. */
export function findModeProblems(modes: ReadonlyMap<string, number>): readonly string[] {
  return faults.flatMap(([words, isFault]) => {
    const paths = [...modes].filter(([path, mode]) => isFault(path, mode)).map(([path]) => path);
    const more = paths.length > 3 ? ` and ${paths.length - 3} more` : '';
    return paths.length === 0 ? [] : [`${words}: ${paths.slice(0, 3).join(', ')}${more}`];
  });
}

export const modeAdvice = [
  'Only scripts and tools should be executable, and only the owner should have write access.',
  'Transfer the archives from "plan pack", which preserve modes, or chmod scripts and tools to 755 and other files to 644. "bash FILE" works with any mode.',
] as const;
