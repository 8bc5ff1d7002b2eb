// Disks that lose unsynced writes in a power cut: one XFS file system on a loop device for each machine.
// xfstests imitates a power cut in the same way.

import { mkdir, readFile, rm, rmdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { $ } from 'zx';

/** What a power cut does, in the words that every result uses. */
export type CutKind = 'cuts lose unsynced writes' | 'cuts keep unsynced writes';

const shell = $({ quiet: true });

/** The image is sparse, so it takes only as much room as the machine has written. */
const imageSize = '64g';

/**
 * xfs_io shuts down whichever file system has the path that it is given. mkfs puts this file into
 * the image, so the path does not exist on this computer's own file system when the image is not mounted.
 */
const powerSwitch = 'power-switch';

const imageOf = (folder: string): string => `${folder}.img`;

/** Tries a power cut on a disk in this directory, to find out whether the kernel allows it. */
export async function probeCutKind(directory: string): Promise<CutKind> {
  if (process.env.PLAN_LAB_PLAIN_DISKS !== undefined) return 'cuts keep unsynced writes';
  const folder = join(directory, 'probe');
  const read = (name: string) => readFile(join(folder, name), 'utf8').catch(() => '');
  try {
    await createDisk(folder);
    await writeFile(join(folder, 'synced'), 'text');
    await syncDisk(folder);
    await writeFile(join(folder, 'unsynced'), 'text');
    await stopDisk(folder);
    await remountDisk(folder);
    const works = (await read('synced')) === 'text' && (await read('unsynced')) === '';
    return works ? 'cuts lose unsynced writes' : 'cuts keep unsynced writes';
  } catch {
    return 'cuts keep unsynced writes';
  } finally {
    await removeDisks(folder);
  }
}

/** Mounts an empty file system on a new folder. */
export async function createDisk(folder: string): Promise<void> {
  await mkdir(folder, { recursive: true });
  const contents = `${folder}.proto`;
  await writeFile(contents, `-\n0 0\nd--755 0 0\n${powerSwitch} ---600 0 0 /dev/null\n$\n`);
  await shell`mkfs.xfs -q -p ${contents} -d ${`file,name=${imageOf(folder)},size=${imageSize}`}`;
  await rm(contents);
  await mountDisk(folder);
}

/** Writes out all that the file system of this folder holds in memory. */
export async function syncDisk(folder: string): Promise<void> {
  await shell`sync --file-system ${folder}`;
}

/** From now on nothing reaches the disk, not even the file system's journal, and every access fails. */
export async function stopDisk(folder: string): Promise<void> {
  await shell`xfs_io -x -c shutdown ${join(folder, powerSwitch)}`;
}

/** Mounts a stopped disk again. XFS replays its journal, as it would at boot. */
export async function remountDisk(folder: string): Promise<void> {
  await unmountDisk(folder);
  await mkdir(folder);
  await mountDisk(folder);
}

/**
 * The kernel may not have released the stopped file system yet. `mount -o loop` would reuse its loop
 * device, and XFS would refuse a second file system with its UUID.
 */
async function mountDisk(folder: string): Promise<void> {
  const device = (await shell`losetup --find --show ${imageOf(folder)}`.text()).trim();
  try {
    await shell`mount --types xfs --options nouuid ${device} ${folder}`;
  } finally {
    // A device that is in use is only marked, and the kernel detaches it after the unmount.
    await shell`losetup --detach ${device}`;
  }
}

/** Mount namespaces that were created since the mount have copies of it. Removing the folder unmounts those. */
async function unmountDisk(folder: string): Promise<void> {
  await shell`umount --lazy ${folder}`;
  await rmdir(folder);
}

/** Unmounts and deletes the disk of this folder, or all disks below it. Safe to call twice. */
export async function removeDisks(directory: string): Promise<void> {
  const isBelow = (image: string) =>
    image === imageOf(directory) || image.startsWith(`${directory}/`);
  const devices = (await listLoopDevices()).filter(({ image }) => isBelow(image));
  // Without its image, a scenario that is still running during the cleanup cannot mount a disk again.
  for (const { image } of devices) await rm(image, { force: true });
  await rm(imageOf(directory), { force: true });
  for (const folder of await listMountPoints()) {
    if (!isBelow(imageOf(folder)) || !devices.some(({ image }) => image === imageOf(folder)))
      continue;
    // Otherwise the unmount would first write out data that nobody needs.
    await stopDisk(folder).catch(() => {});
    await unmountDisk(folder).catch(() => {});
  }
  // A run that was killed between losetup and mount has left a device that nothing would detach.
  for (const { device, image, detachesItself } of await listLoopDevices()) {
    if (isBelow(image) && !detachesItself) await shell`losetup --detach ${device}`.nothrow();
  }
}

export async function listMountPoints(): Promise<readonly string[]> {
  const mounts = await readFile('/proc/self/mountinfo', 'utf8');
  return mounts
    .trimEnd()
    .split('\n')
    .map((line) => (line.split(' ')[4] ?? '').replaceAll('\\040', ' '));
}

type LoopDevice = {
  readonly device: string;
  readonly image: string;
  readonly detachesItself: boolean;
};

/** The loop devices that are attached. A kernel without loop devices has none. */
export async function listLoopDevices(): Promise<readonly LoopDevice[]> {
  const columns = 'NAME,AUTOCLEAR,BACK-FILE';
  const { stdout } = await shell`losetup --list --noheadings --output ${columns}`.nothrow();
  return [...stdout.matchAll(/^(\S+) +([01]) +(.*?)(?: \(deleted\))? *$/gmu)].map(
    ([, device = '', autoclear, image = '']) => ({
      device,
      image,
      detachesItself: autoclear === '1',
    }),
  );
}
