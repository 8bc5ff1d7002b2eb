// Lists the commands that the read-only script check.sh may run. Any other command counts as a change to the host.

/** A placeholder for a value that is known only at run time. */
export const unknown = '?';
/**
 * A placeholder for the path of a script's scratch directory. That directory is in memory, so writing there does not
 * count as a change to the host.
 */
export const scratch = '<scratch>';

/** Commands that are harmless with any arguments. They only print, or affect only the shell and its own processes. */
const harmlessCommands = new Set(
  `: break cd compgen continue declare echo exit export false jobs local mapfile printf read readonly return set shift
  shopt test true type ulimit umask unset wait
  base64 cat cut du getent grep head jq od paste readlink realpath sha256sum sleep stat tail tr uname wc`.split(
    /\s+/u,
  ),
);

const inScratch = String.raw`${scratch}(?!\S*\.\.)\S*`;

/**
 * Commands that are harmless only with certain arguments. Each pattern matches a use that is read-only, or that writes
 * only to the scratch directory.
 */
const harmlessUses = [
  /^docker (info|ps|inspect|stack config|(node|service|image|\?) (ls|inspect|ps))\b/u,
  /^systemctl show /u,
  /^(dpkg-query --show|rpm --query|ip -o route get) /u,
  /^ip -o address$/u,
  /^etcdutl snapshot status /u,
  // `etcdctl txn` reads its requests from stdin, so its arguments do not show whether it writes. It is allowed because
  // check.sh sends its only transaction to a temporary etcd, which runs on a copy of the data.
  /^etcdctl --dial-timeout \S+ --command-timeout \S+ (get |txn -w json$)/u,
  /^curl(?= )(?!.* (-X (?!GET )|--request|-T|--upload-file|-O|--output|-o (?!\/dev\/null )))(?=.* -X GET |(?!.* (-d|--data|--json|-F|--form)))/u,
  // `kill` is allowed only with a process ID from a variable, because a script may kill only its own processes.
  /^kill( -(\w+|-))?( -?\??)+$/u,
  /^bash -c <\/dev\/tcp\/\S+ \S+ \S+$/u,
  /^flock (--shared --nonblock .* true|--timeout \S+ --conflict-exit-code 3 [?\d])$/u,
  /^(jq|openssl|tar|\S*\?) (--)?version$/u,
  /^openssl (x509|pkey|genpkey|verify|dgst|rand) (?!.*-out )/u,
  /^date( -u| -d \S+)? \+/u,
  /^sort(?!.* -o)( |$)/u,
  /^sed(?!.* (-i|--in-place)) /u,
  /^awk (?!.*(system\(|print[^;}\n]*[>|]))/su,
  /^find (?!.* -(delete|exec|execdir|ok|fls|fprint\w*)\b)/u,
  /^xargs -r printf /u,
  /^(gzip -cdf?|\? -dc|age --decrypt --identity \S+)$/u, // decoders, to standard output
  /^tar (-xO|--list )/u,
  /^exec( \/usr\/bin\/env -i .* bash -p \? \?)?$/u, // opens a descriptor, or restarts the script in a clean environment
  /^mktemp -d \/dev\/shm\/plan\.X+$/u,
  ...[
    `(mkdir( -p)?|mkfifo|rm( -rf)?) -- ${inScratch}$`,
    `cp -T --reflink=auto -- \\S+ ${inScratch}$`,
    `tar -xf \\S+ -C ${inScratch} `,
    `etcdutl snapshot restore \\S+ --data-dir ${inScratch} `,
    `etcd --data-dir ${inScratch} `,
    `> (${inScratch}|/dev/null|<descriptor>|\\d|-)$`,
  ].map((use) => new RegExp(`^${use}`, 'u')),
];

/** Whether a command, given as its words, is known to leave the host unchanged. */
export function isHarmlessCommand(words: readonly string[]): boolean {
  const command = words.join(' ');
  return harmlessCommands.has(words[0] ?? '') || harmlessUses.some((use) => use.test(command));
}
