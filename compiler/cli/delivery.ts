// Formats the SSH commands that copy the archives of `plan pack` to the hosts. plan prints them, but never runs them.

import { basename } from 'node:path';
import { retired } from '../cluster/hosts.ts';
import type { Packed, PackedArchive } from '../pack/pack.ts';
import { quoteShellWord } from '../text/shell-quote.ts';

/** The directory in which hosts keep their bundles. It is not a home directory, so anyone on call can find it. */
const bundlesDirectory = '/opt/plan';

/** Returns the commands that install each host's archive. If the argument `user` is null, ssh chooses the login. */
export function formatDeliveryCommands(packed: Packed, user: string | null): readonly string[] {
  const archives = packed.archives.filter(({ address }) => address !== null);
  const sudo = user === 'root' ? '' : 'sudo ';
  const bundle = `${bundlesDirectory}/${packed.folder}`;

  const login = ({ address }: PackedArchive) => {
    const destination = user === null ? `${address}` : `${user}@${address}`;
    return /^[\w.@:-]+$/u.test(destination) ? destination : quoteShellWord(destination);
  };

  // Use two SSH sessions: the first copies the archive, and the second installs it. sudo needs a terminal for its
  // password, and a terminal cannot carry binary data.
  const deliver = (archive: PackedArchive) => {
    const name = basename(archive.file);
    const steps = [
      `echo "${archive.sha256}  ${name}" | sha256sum -c`,
      'umask 022',
      `${sudo}mkdir -p ${bundlesDirectory}`,
      `${sudo}tar -xzf - -C ${bundlesDirectory} <${name}`,
      `rm ${name}`,
      ...(archive.hasSetUp ? [`${sudo}bash ${bundle}/set-up.sh --apply`] : []),
    ];
    const copy = `ssh ${login(archive)} 'cat >${name}' <${quoteShellWord(archive.file)}`;
    return `  ${copy} && ssh -t ${login(archive)} '${steps.join(' && ')}'`;
  };

  const runScript = (script: string) => (archive: PackedArchive) =>
    `  ssh -t ${login(archive)} '${sudo}bash ${bundle}/${script}'`;

  if (packed.recoveryHost === null) {
    const setUp = archives.some(({ hasSetUp }) => hasSetUp)
      ? ' This also sets each host up, a server with backups and monitoring.'
      : '';
    return formatSection(
      `Or copy, verify and unpack each one over SSH, one command at a time.${setUp}`,
      archives.map(deliver),
    );
  }

  const recoveryHost = archives.filter(({ host }) => host === packed.recoveryHost);
  const up = archives.filter((each) => each.hostState === 'alive' || recoveryHost.includes(each));
  const down = archives.filter((each) => each.hostState !== retired && !up.includes(each));
  return [
    ...formatSection(
      'Or copy, verify and unpack them over SSH, one command at a time. On the hosts that are up:',
      up.map(deliver),
    ),
    ...formatSection(
      `Read RUNBOOK.md, and make sure that the lost servers are off. Then start on ${packed.recoveryHost}:`,
      ['triage.sh', 'recover.sh'].flatMap((script) => recoveryHost.map(runScript(script))),
    ),
    ...formatSection(
      'Keep the other hosts off until recover.sh asks for them. Then:',
      down.map(deliver),
    ),
  ];
}

function formatSection(heading: string, commands: readonly string[]): readonly string[] {
  return commands.length === 0 ? [] : ['', heading, ...commands];
}
