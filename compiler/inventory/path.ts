// Validates and classifies paths on the hosts.

// The characters that a path must not contain: invisible characters, and every kind of space except the ordinary one.
// Otherwise, bash could use a different path than a reviewer sees in the script.
const invisible =
  '\\p{Cc}\\p{Cf}\\p{Cs}\\p{Zl}\\p{Zp}\\p{Default_Ignorable_Code_Point}' +
  '\\u00a0\\u1680\\u2000-\\u200a\\u202f\\u205f\\u2800\\u3000';
const buildComponentPattern = (but = '') => `(\\/(?!\\.{1,2}(\\/|$))[^\\/${but}${invisible}]+)`;

/** Patterns for absolute paths. `deepPath` needs at least two components, and `searchPath` must have no colon. */
export const absolutePath = new RegExp(`^${buildComponentPattern()}+$`, 'u');
export const deepPath = new RegExp(`^${buildComponentPattern()}{2,}$`, 'u');
export const searchPath = new RegExp(`^${buildComponentPattern(':')}+$`, 'u');

/** The longest configured path, in bytes. Linux allows 4096, and the scripts need room to append file names. */
const longestPath = 3584;
const longestComponent = 255;
/** The longest path of a Unix socket: sun_path in unix(7) has 108 bytes, including the final NUL. */
const longestSocket = 107;

/** Whether a path stays within the length limits of Linux, even after the scripts have appended file names. */
export function fitsPathLimits(path: string): boolean {
  return (
    Buffer.byteLength(path) <= longestPath &&
    path.split('/').every((part) => Buffer.byteLength(part) <= longestComponent)
  );
}

export function fitsSocketPathLimit(path: string): boolean {
  return Buffer.byteLength(path) <= longestSocket;
}

/**
 * Removes doubled slashes and "." from an absolute path. ".." is kept, because resolving it would be wrong if the
 * component before it is a symlink.
 */
export function tidyPath(path: string): string {
  return path.startsWith('/') ? path.replace(/\/(?:\.?\/)+/gu, '/') : path;
}

/** Tidies a directory's path like tidyPath, and removes the trailing slash that shell completion adds. */
export function tidyDirectory(path: string): string {
  return tidyPath(path).replace(/^(\/.+?)\/\.?$/su, '$1');
}

/** Virtual file systems. */
const virtual = ['/dev', '/proc', '/sys'];

/** A data directory must not be anywhere inside these system directories. */
const systemTrees = [
  ...virtual,
  ...listPathsUnder('/', 'bin boot etc lib lib32 lib64 run sbin'),
  ...listPathsUnder('/usr/', 'bin lib lib32 lib64 libexec sbin share src'),
  ...listPathsUnder('/var/', 'run lib/containerd lib/dpkg lib/systemd'),
];

/** System directories. A data directory must not be one of them, and must not contain one. */
const system = [
  ...systemTrees,
  ...listPathsUnder('/', 'home media mnt opt root srv tmp usr var'),
  ...listPathsUnder(
    '/',
    'etc/docker etc/ssl etc/systemd opt/containerd root/.ssh run/docker run/user',
  ),
  ...listPathsUnder('/usr/local', ' /bin /etc /lib /sbin /share'),
  ...listPathsUnder('/var/', 'backups cache lib local lock log mail opt spool tmp'),
  ...listPathsUnder('/var/lib/', 'docker docker/volumes'),
].sort();

/** Prefixes each of the space-separated names with `folder`: ('/usr/', 'bin lib') gives /usr/bin and /usr/lib. */
function listPathsUnder(folder: string, names: string): readonly string[] {
  return names.split(' ').map((name) => `${folder}${name}`);
}

/** Returns a system directory that the path equals or contains. */
export function findSystemDirectoryWithin(path: string): string | null {
  return system.find((each) => isInside(each, path)) ?? null;
}

/** Returns the system directory that rules out `path` as a data directory, or null if there is none. */
export function findConflictingSystemDirectory(path: string): string | null {
  return (
    findSystemDirectoryWithin(path) ?? systemTrees.find((each) => isInside(path, each)) ?? null
  );
}

/** Returns `/dev`, `/proc` or `/sys` if the path is inside that directory, and null otherwise. */
export function findVirtualFilesystem(path: string): string | null {
  return virtual.find((each) => isInside(path, each)) ?? null;
}

/** Whether the path equals the directory or is below it. */
export function isInside(path: string, directory: string): boolean {
  return `${path}/`.startsWith(`${directory}/`);
}

/** The directories above a path, the nearest first, without the root. */
export function listAncestors(path: string): readonly string[] {
  const parts = path.split('/').slice(1, -1);
  return parts.map((_, index) => `/${parts.slice(0, parts.length - index).join('/')}`);
}

/** Subdirectories of the data directory that a recovery renames. */
export const renamedDirectories = ['etcd', 'certificates'] as const;
