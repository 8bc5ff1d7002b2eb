// Validates and classifies paths on the hosts.

// No control, format (bidirectional overrides), surrogate, ignorable or line-separator characters, and
// of the spaces only the ordinary one: bash must get exactly what a reviewer sees in the script.
const invisible =
  '\\p{Cc}\\p{Cf}\\p{Cs}\\p{Zl}\\p{Zp}\\p{Default_Ignorable_Code_Point}' +
  '\\u00a0\\u1680\\u2000-\\u200a\\u202f\\u205f\\u2800\\u3000';
const component = (but = '') => `(\\/(?!\\.{1,2}(\\/|$))[^\\/${but}${invisible}]+)`;

/** Any absolute path, one with at least two components, and one that is valid in PATH. */
export const absolutePath = new RegExp(`^${component()}+$`, 'u');
export const deepPath = new RegExp(`^${component()}{2,}$`, 'u');
export const searchPath = new RegExp(`^${component(':')}+$`, 'u');

/** Linux allows 4096 bytes with the NUL at the end. The rest is for the names that scripts append. */
const longestPath = 3584;
const longestComponent = 255;
/** The longest path of a Unix socket: sun_path in unix(7) has 108 bytes, including the final NUL. */
const longestSocket = 107;

/** Whether a path fits into the limits of Linux, with the names that scripts append. */
export function fitsPathLimits(path: string): boolean {
  return (
    Buffer.byteLength(path) <= longestPath &&
    path.split('/').every((part) => Buffer.byteLength(part) <= longestComponent)
  );
}

export function fitsSocket(path: string): boolean {
  return Buffer.byteLength(path) <= longestSocket;
}

/** Removes doubled slashes and "." from an absolute path. ".." stays, because it may follow a symlink. */
export function tidyPath(path: string): string {
  return path.startsWith('/') ? path.replace(/\/(?:\.?\/)+/gu, '/') : path;
}

/** Also removes the trailing slash that shell completion adds. */
export function tidyDirectory(path: string): string {
  return tidyPath(path).replace(/^(\/.+?)\/\.?$/su, '$1');
}

/** Virtual file systems. */
const virtual = ['/dev', '/proc', '/sys'];

/** System directories under which a data directory must not be, at any depth. */
const systemTrees = [
  ...virtual,
  ...directories('/', 'bin boot etc lib lib32 lib64 run sbin'),
  ...directories('/usr/', 'bin lib lib32 lib64 libexec sbin share src'),
  ...directories('/var/', 'run lib/containerd lib/dpkg lib/systemd'),
];

/** Directories that a data directory must not equal or contain. */
const system = [
  ...systemTrees,
  ...directories('/', 'home media mnt opt root srv tmp usr var'),
  ...directories(
    '/',
    'etc/docker etc/ssl etc/systemd opt/containerd root/.ssh run/docker run/user',
  ),
  ...directories('/usr/local', ' /bin /etc /lib /sbin /share'),
  ...directories('/var/', 'backups cache lib local lock log mail opt spool tmp'),
  ...directories('/var/lib/', 'docker docker/volumes'),
].sort();

function directories(folder: string, names: string): readonly string[] {
  return names.split(' ').map((name) => `${folder}${name}`);
}

/** Returns a system directory that the path equals or contains. */
export function findSystemDirectoryWithin(path: string): string | null {
  return system.find((each) => isInside(each, path)) ?? null;
}

/** Returns a system directory that the path equals or contains, or a tree such as /etc that the path is inside. */
export function findSystemDirectory(path: string): string | null {
  return (
    findSystemDirectoryWithin(path) ?? systemTrees.find((each) => isInside(path, each)) ?? null
  );
}

/** `/dev`, `/proc` or `/sys`, if the path is there. */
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
