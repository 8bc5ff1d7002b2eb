// Lists what code outside the core may do. Anything else counts as a change to a host or the cluster.

import { isHarmlessAwk, isHarmlessCurl, isHarmlessSed } from './allowed-arguments.ts';
import { fixedVariables, fromCore, scratch, unknown, unmark, type Words } from './values.ts';

/** These scripts declare no change, and do not even write working files. So any other script may start them. */
export const readOnlyScripts = /(?:^|\/)(?:check|review|triage|watch)\.sh$/u;

/** Commands that are harmless with any arguments. They only print, or affect only the shell itself. */
const harmlessCommands = new Set(
  `: break cd compgen continue declare disown echo exit export false jobs local mapfile printf read readonly return set
  shift shopt test true type ulimit umask unset wait
  base64 basename cat cmp comm cut diff dirname du findmnt getent grep head jq mountpoint od paste readlink realpath
  sha256sum sleep stat sync tail tr uname wc
  describe_effects select_hosts`.split(/\s+/u), // the runtime calls the last two if the script defines them
);

/** Commands that are harmless only with certain arguments. */
const harmlessUses = [
  /^docker (info|ps|inspect|logs|stack config|(node|service|image|\?) (ls|inspect|ps)|swarm join-token \S+$)/u,
  /^docker cp --follow-link \S+ -$/u,
  /^docker exec \S+ (pgbackrest info |curl -s --noproxy \* --max-time 3 \S+$)/u,
  /^runuser -u \S+ -- pgbackrest info /u,
  /^systemctl (show|is-active|is-enabled|cat) /u,
  /^(dpkg-query --show|rpm --query|ip -o route get|ip rule list|ss --no-header --listening|ssh -G|pg_waldump --path) /u,
  /^ip -o address$/u,
  /^etcdutl snapshot status /u,
  /^etcdctl( --\S+ \S+)* (get|endpoint (health|status)|(alarm|member|role|user) list|(role|user) get|lease timetolive)\b/u,
  /^kill -0 /u,
  /^(renice -n 10|ionice -c 3) -p \?$/u,
  /^bash -c <\/dev\/tcp\/\S+ \S+ \S+$/u,
  /^flock (--shared --nonblock .* true|(--timeout \S+ --conflict-exit-code 3 |--unlock )?[?\d])$/u,
  /^(etcd\w*|jq|openssl|tar|\S*\?) (--)?version$/u,
  /^openssl (x509|pkey|genpkey|verify|dgst|rand|s_client) (?!.*-(\w*out(?<!-noout|-pubout)|writerand|CA\w*serial|\w+logfile)\b)/u,
  /^date( -u| -[dr] \S+)* \+/u,
  /^sort(?!.* (-\w*o|--(o|compress)))( |$)/u,
  /^uniq -\w+$/u,
  /^find (?!.* -(delete|exec(?! (sha256sum|sync --data) -- \{\} \+$)|execdir|ok|okdir|fls|fprint\w*)\b)/u,
  /^logger --tag /u,
  /^(gzip -cdf?|(age|\?) -dc|age --decrypt --identity \S+|age --encrypt \?)$/u, // filters, to standard output
  /^rclone backend features /u,
  /^tar (?!.* (-I|--(to-command|use-|checkpoint|index-file)))(-xO|-tf |--list |--compare )/u,
  /^exec( (\/usr\/bin\/env -i .* )?bash( -p)? ‹self› \?)?$/u, // opens a descriptor, or restarts this script
  /^mktemp (-d )?\/dev\/shm\/plan[\w.-]+$/u,
  /^>& [\d?-]$|^&?>>? \/dev\/(null|fd\/\d)$/u,
];

const inScratch = String.raw`${scratch}(?!\S*\.\.)\S*`;
/** The recovery's own working files. Backups and the data that has been set aside are not among them. */
const inWorkingFiles = String.raw`(\S+/)?plan-recovery(?!\S*(\.\.|/(before|attempt|snapshots)))(/\S*)?`;

/** The uses that write only to files which match `writable`. */
const listFileUses = (writable: string) =>
  [
    `(mkfifo|rm -rf) -- ${inScratch}$`,
    `truncate --size \\S+ -- ${inScratch}$`,
    `(mkdir( -p)?|touch|rm( -d?f)?|mv( -T)?|tee( -a)?) --( ${writable})+$`,
    `(cp( -[LRTp]+| --reflink=auto)*|install -D -m 600) -- .* ${writable}$`,
    `tar -xf \\S+ -C ${inScratch} `,
    `openssl (?!.*-out .*-out ).* -out ${inScratch}( \\S+)?$`,
    `etcdutl snapshot restore \\S+ --data-dir ${inScratch} `,
    `etcd --data-dir ${inScratch} `,
    `(>|>>|<>|&>) ${writable}$`,
  ].map((use) => new RegExp(`^${use}`, 'u'));

/** Helpers put these words in front of a command that the core has given them. */
const passingOn = /^(|docker|systemctl|curl .*|etcdctl --dial-timeout \S+ --command-timeout \S+)$/u;

export function createAllowList({
  mayWriteWorkingFiles,
}: {
  readonly mayWriteWorkingFiles: boolean;
}) {
  const writable = mayWriteWorkingFiles ? `(${inScratch}|${inWorkingFiles})` : inScratch;
  const uses = [...harmlessUses, ...listFileUses(writable)];

  function hasCommand(words: Words): boolean {
    const [name = '', ...rest] = words.map(unmark);
    if (harmlessCommands.has(name)) return true;
    if (name === 'command') return hasCommand(words.slice(1));
    if (name === 'timeout' && rest[0] === '-k') return hasCommand(words.slice(4));
    if (name === 'xargs' && /^-[0r]$/u.test(rest[0] ?? '')) return hasCommand(words.slice(2));
    if (name === 'bash' && readOnlyScripts.test(rest[0] ?? '')) return true;
    if (isPassedOn(words)) return true;
    if (name === 'awk') return isHarmlessAwk(rest);
    if (name === 'sed') return isHarmlessSed(rest);
    if (name === 'curl') return isHarmlessCurl(rest);
    const command = [name, ...rest].join(' ');
    return uses.some((use) => use.test(command));
  }

  /** Whether the core has written the command, apart from a harmless beginning. */
  function isPassedOn(words: Words): boolean {
    const start = words.findLastIndex((word) => !word.startsWith(fromCore)) + 1;
    const [name = '', ...rest] = words.slice(0, start).map(unmark);
    return (
      start < words.length &&
      passingOn.test([name, ...rest].join(' ')) &&
      (name !== 'curl' || isHarmlessCurl(rest))
    );
  }

  function hasAssignment(name: string, value: string): boolean {
    if (/^(?:PATH|BASH_ENV|LD_\w+)$/u.test(name)) return false;
    // The recovery's directory is looked up at run time, and no script without working files writes there.
    if (name === 'RUN_DIR')
      return new RegExp(`^(${inWorkingFiles}|\\${unknown}|/nonexistent|)$`, 'u').test(value);
    return !fixedVariables.has(name) || new RegExp(`^(${writable})?$`, 'u').test(value);
  }

  return { hasCommand, hasAssignment };
}
