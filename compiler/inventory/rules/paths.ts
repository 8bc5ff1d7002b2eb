// Rules for data directories and other paths on the hosts.

import type { Diagnostic } from '../../diagnostics/diagnostic.ts';
import type { Path } from '../json.ts';
import {
  findConflictingSystemDirectory,
  findSystemDirectoryWithin,
  findVirtualFilesystem,
  isInside,
  renamedDirectories,
} from '../path.ts';
import {
  type Draft,
  formatHostName,
  listPossibleRecoveryHosts,
  type Reporter,
  type Rule,
} from './draft.ts';

export const pathRules: readonly Rule[] = [
  checkDataDirectories,
  rejectVirtualFilesystemPaths,
  checkPathsSurviveRecovery,
  checkPathsAreFiles,
  checkPathsForTrailingSpaces,
];

/** A data directory must not be or contain a system directory. */
function checkDataDirectories(draft: Draft, report: Reporter): readonly Diagnostic[] {
  return draft.hosts.flatMap((host) => {
    const found = findConflictingSystemDirectory(host.dataDirectory ?? '/none');
    const directory = host.dataDirectory;
    if (found === null || directory === undefined) return [];
    const how = isInside(directory, found) ? 'is in' : 'contains';
    return [
      report('INV051', ['hosts', host.index, 'dataDirectory'], {
        what: `the data directory ${directory} of ${formatHostName(host)} ${found === directory ? 'is a system directory' : `${how} the system directory ${found}`}`,
        why: 'Scripts rename the contents of the data directory and change their owner.',
        remedy: 'Use the PGEDGE_DATA_DIR of the service, such as /data/pgedge/control-plane.',
      }),
    ];
  });
}

/** Lists all configured paths except the data directories. */
function listFilePaths({
  orchestrator,
  systemd,
  before,
  swarm,
  recovery,
  api,
}: Draft): readonly (readonly [Path, string])[] {
  const certificates =
    api?.scheme === 'https'
      ? (['caCert', 'clientCert', 'clientKey'] as const).map(
          (key) => [['api', key], api[key]] as const,
        )
      : [];
  const all: readonly (readonly [Path, string | null | undefined])[] = [
    ...certificates,
    orchestrator === 'systemd'
      ? [['systemd', 'configFile'], systemd.configFile]
      : [['swarm', 'dockerSocket'], swarm.dockerSocket],
    ...(before.files ?? []).map((file, index) => [['before', 'files', index], file] as const),
    [['recovery', 'tools', 'directory'], recovery.tools?.directory],
    ...listRecoveryHostPaths({ swarm, recovery }),
  ];
  return all.flatMap(([path, value]) =>
    typeof value === 'string' ? [[path, value] as const] : [],
  );
}

/** Lists the configured paths that only the recovery host needs. */
function listRecoveryHostPaths({ swarm, recovery }: Pick<Draft, 'swarm' | 'recovery'>) {
  return [
    [['swarm', 'stackFile'], swarm.stackFile],
    [['recovery', 'snapshot', 'path'], recovery.snapshot?.path],
  ] as const;
}

function rejectVirtualFilesystemPaths(draft: Draft, report: Reporter): readonly Diagnostic[] {
  return listFilePaths(draft).flatMap(([path, value]) => {
    const found = findVirtualFilesystem(value);
    if (found === null) return [];
    return [
      report('INV052', path, {
        what: `${path.join('.')} is ${value}, which is in ${found}`,
        why: 'Reading a device can block forever, and virtual file systems do not survive a reboot.',
        remedy: 'Copy the file to a disk, and use its path there.',
      }),
    ];
  });
}

/**
 * Rejects a configured path inside a directory that a recovery renames, because the path would stop working. A snapshot
 * inside etcd/ is skipped here, because another rule reports it as INV040.
 */
function checkPathsSurviveRecovery(draft: Draft, report: Reporter): readonly Diagnostic[] {
  const here = new Set(listRecoveryHostPaths(draft).map(([path]) => path.join('.')));
  const starts = listPossibleRecoveryHosts(draft);
  return listFilePaths(draft).flatMap(([path, value]) => {
    const name = path.join('.');
    const hosts = here.has(name) ? starts : draft.hosts;
    const parts =
      name === 'recovery.snapshot.path' ? (['certificates'] as const) : renamedDirectories;
    for (const host of hosts) {
      const part = parts.find((each) =>
        isInside(value, `${host.dataDirectory ?? '/none'}/${each}`),
      );
      if (part === undefined) continue;
      return [
        report('INV053', path, {
          what: `${name} is in ${host.dataDirectory}/${part} of ${formatHostName(host)}`,
          why: 'The recovery renames this directory, so the path would stop working.',
          remedy: 'Copy it to another directory, and use its path there.',
        }),
      ];
    }
    return [];
  });
}

/** Rejects a setting that should name a file, if its path is known to be a directory. */
function checkPathsAreFiles(draft: Draft, report: Reporter): readonly Diagnostic[] {
  const here = new Set(listRecoveryHostPaths(draft).map(([path]) => path.join('.')));
  const all = listFilePaths(draft).map(([path, value]) => ({ path, name: path.join('.'), value }));
  return all
    .filter(({ name }) => name !== 'recovery.tools.directory')
    .flatMap(({ path, name, value }) => {
      const hosts = here.has(name) ? listPossibleRecoveryHosts(draft) : draft.hosts;
      const directory = hosts.map((host) => host.dataDirectory ?? '/none');
      const others = all.map((each) => each.value).filter((each) => each !== value);
      const inside =
        [...directory, ...others].find((each) => isInside(each, value)) ??
        findSystemDirectoryWithin(value);
      if (inside === null) return [];
      return [
        report('INV056', path, {
          what: `${name} is ${value}, which is a directory${inside === value ? '' : `: ${inside} is in it`}`,
          why: 'Scripts read a file at this path.',
          remedy: 'Append the file name.',
        }),
      ];
    });
}

function checkPathsForTrailingSpaces(draft: Draft, report: Reporter): readonly Diagnostic[] {
  const dataDirectories = draft.hosts.map(
    ({ index, dataDirectory = '' }) => [['hosts', index, 'dataDirectory'], dataDirectory] as const,
  );
  return [...dataDirectories, ...listFilePaths(draft)]
    .filter(([, value]) => value.endsWith(' '))
    .map(([path, value]) =>
      report('INV064', path, {
        what: `the path "${value}" ends with a space`,
        why: 'The scripts would look for a name that ends with that space.',
        remedy: 'Remove the space, unless the name really has it.',
      }),
    );
}
