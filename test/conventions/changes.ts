// Finds the commands in a script that may change a host. Whatever is not known to be read-only counts as a change.

import { type Calls, unquote } from '../../compiler/bash/calls.ts';
import type { Change } from '../../compiler/emit/changes/list.ts';

/** Builtins and programs that change nothing. */
const readOnlyCommands = new Set(
  `[ : break cd compgen continue declare echo exec exit export false jobs kill local mapfile printf read readonly return set
  shift shopt trap true type ulimit umask unset wait
  awk base64 cat cmp comm cut date diff dpkg-query du findmnt flock getent grep gzip head jq mountpoint od openssl paste realpath
  sha256sum sleep sort stat sync tail tr uname wc`.split(/\s+/u),
);

/** The read-only uses of other commands. */
const readOnlyUses = [
  /^docker(_once|_retry)? (info|ps|inspect|(node|service|network|volume) (ls|inspect|ps))\b/u,
  /^etcdctl(_timed|_within (\S+|\$\(\(.*\)\)))? (get|txn -w json|member list|alarm list|user (list|get)|endpoint)\b/u,
  /^docker(_once)? (image inspect|stack config|\$\{kind\} inspect) /u,
  /^docker cp --follow-link \S+ -$/u, // to standard output
  /^pg_waldump /u,
  /^etcdutl snapshot status\b/u,
  /^systemctl (show|cat|is-\w+)\b/u,
  /^ss --no-header --listening /u,
  /^ip (-o route get|-o address$|rule list )/u,
  /^(curl|(api|http|etcd_http)_request) ((?!.* (-X|--request|--data\S*|-d|-T) )|.* -X GET )/u,
  /^(sed|find)(?!.* (-i|-delete|-exec (?!sha256sum))\b)/u,
  /^bash -c <\/dev\/tcp\//u,
  /^tar (-xO|--version$|--list )/u,
  /^age (--decrypt --identity|--encrypt) \S+$/u, // to standard output
  /^rpm --query /u,
  /^xargs -\w (sha256sum|printf) /u,
  /^> (\/dev\/null|\d+|-)$/u,
  /^(>|mkdir( -p)? --|rm -r?f --) \$\{(SHARED_)?SCRATCH\b\S*$/u, // in memory
];

/** Functions that pass their arguments on to a program. They are judged where they are called. */
const wrappers =
  /^(docker(_once|_retry)?|etcdctl(_timed|_within)?|systemctl|(api|http|etcd_http)_request)$/u;

/** Commands that look like changes but are none, as `FUNCTION: COMMAND`. */
const harmless = [
  /^(step|poll_until|retry_once|start_job|run_isolated|clean_up|query_each_in_parallel|is_successful|get_output_allowing_failure): \$/u, // the function is judged where it is named
  /^list_effects_to_confirm: describe_effects$/u, // it is judged in the scripts that have one
  /^begin_run: select_hosts$/u, // likewise
  /^log: > \$\{LOG_FILE/u,
  /^record_events: (> \$\{EVENT_QUEUE\}$|logger )/u, // a dry run only fills the queue, which is in memory
  /^(begin_run|report_error|log_change): > \$\{(ERROR_FILE|FIX_FILE|CHANGE_COUNT_FILE)/u, // in memory
  /^read_typed_line: > \$\{question\}$/u, // in memory
  /^(start|notify)_heartbeat: (>|mkfifo|disown) /u, // a pipe
  /^(print_version|find_newest_pg_dump): \$\{program\} (--)?version$/u,
  /^has_support_for_options: \$@$/u, // find, with options that only print
  /^run_with_short_dns_timeout: \$@$/u, // looks up a name
  /^get_tool_version: \$@$/u, // prints the version
  /^decode_backup: \$\{decoder\} -dc$/u, // a decompressor, to standard output
  /^call_rclone: rclone /u, // lists features; transfers go through run
  /^get_pgbackrest_info: .* pgbackrest info /u,
  /^stream_snapshot: \$\{extract/u, // tar, to standard output
  /^(run_psql: docker exec|run_postgres_client: \$\{program\}) /u, // a SELECT
  /^read_wal: docker_once run --rm --network none /u, // pg_waldump, on a read-only mount
  // These write below SCRATCH, which is in memory.
  /^save_restore_plan: > \$\{OPTIONS\['--save-plan'\]\}$/u, // the file that the operator has asked for
  /^begin_run: mktemp -d \/dev\/shm\//u,
  /^(make_new_plan: mv -- \$\{SCRATCH\}\/\S+ \$\{SCRATCH\}\/|make_and_show_restore_plan: > \$\{plan\}$)/u,
  /^(open_backup|load_databases?|plan_database_restore): mkdir (-p )?-- \$\{directory\}$/u,
  /^(open_archive|unpack_manifest): (tar -xf \S+ -C \$\{directory\} |rm -- \$\{archive_head\}$)/u,
  /^(open_bare_snapshot|write_manifest|read_archive_head|collect_configuration|convert_snapshot_to_archive|load_databases?|plan_\w+|save_placement_of_removed_hosts|compare_surviving_nodes|leave_out_lost_hosts): > (\$\{directory\}\/|manifest)/u,
  /^(edit_removal_state|send_database_update|write_addition_facts|write_update_request|take_first_backups|start_first_backup|try_restore_from_each_repository|start_database_restore|put_back_own_scripts): > \$\{directory\}\/[\w${}]+\.json$/u,
  /^(write_archive_head|collect_stack_file): (>|truncate .*) (\$\{target\}|manifest\.sha256)$/u,
  /^run_tar_on_backup: tar /u, // to standard output; its other uses go through run
  /: > \$\{(samples|response|task|error|database|metadata|request|plan|verdict|pid|client)_file\}$/u,
  /^get_psql_container: > \$\{file\}$/u,
  /^write_superuser_certificates: > \$\{prefix\}/u,
  /^run_postgres_client: rm -f -- "\$\{certificates\}/u,
  /^run_child_script: (bash \$\{script\} |rm -f -- \$\{pid_file\})/u, // it logs for itself, and a dry run passes no --apply
  /^start_job: (mkdir -p --|>) \$\{job_directory\}/u,
  // The one real exception: a temporary Swarm service is the only way to query a database on another host.
  /^(run_in_temporary_service|create_psql_service|remove_psql_service): docker(_once|_retry)? service (create|logs|rm) /u,
  /^install_superuser_certificates: docker_once exec --interactive /u,
];

/** Functions that only a test in the fake world can judge: hesitation.bats shows that a dry run changes nothing. */
const exempt = new Set([
  'read_nodes_from_etcd_data', // restores and starts a copy below SCRATCH
  'extract_snapshot_for_preview', // extracts that copy below SCRATCH
  'record_old_cluster_leader', // keeps evidence of a partition, but not in a dry run that the operator has typed
]);

/** Changes that cannot go through `run`. */
const unlogged = [
  /^(create_data_dir|move_log_to_disk): /u,
  /^start_temporary_etcd: (etcd |> \$\{log_file\}$)/u, // runs in the background, and logs its own command
  /^(start_api_task|create_swarm_object): \w+_request /u, // they log their requests, and need the response
  /^follow_task: \$\{watcher\} /u, // it is passed by name, and checked like a probe
  /^take_first_backup: bash /u, // that script logs for itself
  /^record_preexisting_failures: > \S+\.new$/u, // a draft, which `run` renames
];

/** Strips `run`, `command`, the judges of failures.sh and time limits from a command. */
export function unwrap(words: readonly string[]): readonly string[] {
  const [name] = words;
  const isLimit = (word: string, index: number) =>
    index > 0 && !word.startsWith('-') && words[index - 1] !== '-k';
  if (/^(run|command|is_tar_archive_readable)$/u.test(name ?? '')) return unwrap(words.slice(1));
  if (/^(is_successful|get_output_allowing_failure)$/u.test(name ?? ''))
    return unwrap(words.slice(2));
  if (name === 'timeout' || name === 'with_timeout')
    return unwrap(words.slice(words.findIndex(isLimit) + 1));
  return words;
}

/** For a dry run, lists every change that it can reach. For --apply, lists those that bypass `run`. */
export function findChanges(functions: Calls, mode: 'dry run' | 'apply'): readonly string[] {
  const skipped = mode === 'dry run' ? 'step' : 'run';
  const excused = mode === 'dry run' ? harmless : [...harmless, ...unlogged];
  const reached = new Set([
    'preflight',
    'apply',
    'describe_effects',
    mode === 'apply' ? 'main' : 'use_bundled_tools',
  ]);
  const isOwnFunction = (word: string) =>
    functions.has(word) && !wrappers.test(word) && word !== 'run' && word !== '';
  const changes: string[] = [];
  for (const caller of reached) {
    for (const call of functions.get(caller) ?? []) {
      if (call.words[0] === skipped || exempt.has(caller)) continue;
      const words = unwrap(call.words.map(unquote));
      const [name = ''] = words;
      // Probes and steps are passed by name.
      if (isOwnFunction(name)) for (const word of words.filter(isOwnFunction)) reached.add(word);
      else if (!isReadOnly(words)) changes.push(`${caller}: ${words.join(' ')}`);
    }
  }
  return changes.filter((change) => !excused.some((pattern) => pattern.test(change)));
}

export function isReadOnly(words: readonly string[]): boolean {
  const command = words.join(' ');
  return readOnlyCommands.has(words[0] ?? '') || readOnlyUses.some((use) => use.test(command));
}

/** A program and its subcommand, called directly or through a wrapper. */
const subcommand =
  /^(docker|etcd|etcdctl|etcdutl|systemctl|ss)(?:_within \S+|_[a-z]+)?((?: [a-z][a-z-]*){0,2})(?= |$)/u;

function isOnlyForExempt(name: string, functions: Calls): boolean {
  const isCalledBy = (caller: string) =>
    functions.get(caller)?.some(({ words }) => words.includes(name));
  return (
    [...exempt].some(isCalledBy) &&
    [...functions.keys()].filter(isCalledBy).every((caller) => exempt.has(caller))
  );
}

/** Finds the commands of a script that are missing from its list of changes, whether or not a test runs them. */
export function findUnlistedCommands(
  functions: Calls,
  listed: readonly Change[],
): readonly string[] {
  return [...functions]
    .filter(([caller]) => !wrappers.test(caller) && !isOnlyForExempt(caller, functions))
    .flatMap(([caller, calls]) =>
      calls.map(({ words }) => ({ caller, words: unwrap(words.map(unquote)) })),
    )
    .filter(
      ({ words }) =>
        !isReadOnly(words) && !(functions.has(words[0] ?? '') && !wrappers.test(words[0] ?? '')),
    )
    .flatMap(({ caller, words }) => {
      const [, program, verbs] = subcommand.exec(words.join(' ')) ?? [];
      const found = `${caller}: ${words.join(' ')}`;
      if (program === undefined || harmless.some((pattern) => pattern.test(found))) return [];
      return listed.some(({ command }) => command.startsWith(program + verbs)) ? [] : found;
    });
}
