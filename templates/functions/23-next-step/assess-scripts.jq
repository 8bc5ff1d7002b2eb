# Says which of the recovery's scripts have work to do, according to the state document.
include "orchestrator-steps";

# These are about a script.
def is_phase: .role | IN("prepare", "restore", "rewrite", "start");

# These are about a host. A server is a member while it votes, even if it is down. A client host is one while it is up.
def is_member: .membership == "member";
def is_registered: .membership | IN("member", "absent");
def is_removed: .membership | IN("removed", "retired");
def is_named_by($value): IN(.id; ($value // "") / "," | .[]);

# These are about the whole document.
def has_non_voting_server: any(.hosts[]; .is_server and .membership == "absent");
def has_no_recovery: .cluster.etcd == "read" and .incident.id == null;
def is_healthy_without_recovery: has_no_recovery and (has_non_voting_server | not);
# On the recovery host, the dry run of each phase shows whether that phase is done.
def may_need_quorum_restored: .run.options["--quorum-intact"] == null
  and (.host == .recovery_host or .cluster.api != "up" or has_no_recovery);

# Returns the scripts in order, each with its `index` and with two flags:
#   is_needed    this recovery includes the script. On this host, its dry run then shows whether it is done
#   is_pending   the cluster shows that the script is not done. That is all that one host can know about another
def assess_scripts:
  . as $state | .run.options as $options | INDEX(.hosts[]; .id) as $hosts
  | def is_this_host: .id == $state.host;
    # A replacement machine has the name of a host that the cluster still lists, but not its credentials.
    def is_replacement: is_this_host and is_registered and $state.machine.credentials != "intact";
    def is_still_joining: is_this_host and $state.machine.is_join_unfinished;

    # $is_planned is true if the inventory expects this of the host. Decisions and observations take precedence.
    def returns_with_disk($is_planned): (.decision or is_removed or is_replacement or is_still_joining | not)
      and ($is_planned or is_this_host or is_named_by($options["--reattach"]));
    def must_be_removed($is_planned): $is_planned or .decision != null or is_replacement or is_named_by($options["--reattach"]);
    def joins_as_new_host($is_planned): .decision == null
      and if $is_planned then is_this_host or .membership != "retired"
        else is_named_by($options["--join"]) or is_still_joining or (is_this_host and is_removed) end;

    # Verification would take minutes and restart the servers, only to report a held node as broken.
    def has_every_primary:
      all($state.databases.held[]; {id: (. / ":")[0]} | is_named_by($options["--skip-verification"]));

    def is_needed: .role as $role
      | (.is_planned and ($role == "reattach" or $options["--quorum-intact"] == null)) as $is_planned
      | if is_phase then $state | may_need_quorum_restored else $hosts[.target]
        | if $role | IN("reattach", "client-restart", entry_role) then returns_with_disk($is_planned)
          elif $role == "remove" then must_be_removed($is_planned)
          elif $role | IN("join", "client-clear", "client-join") then joins_as_new_host($is_planned)
          elif $role == "re-add" then $state.databases.lack_instances != "no"
          elif $role == "verify" then has_every_primary
          else true end end;

    def is_unverified: $state | (.incident.is_verified | not) or .databases.unrestored != [];
    def is_pending: .role as $role | is_phase or ($hosts[.target]
      | if $role == "remove" then (is_removed | not) and (.decision != null or is_replacement or (is_member | not))
        elif $role | IN(entry_role) then $state.run.has_applied and (is_member | not) # it is down until it is started
        elif $role == "client-restart" then .needs_restart or (is_member | not)
        elif $role == "client-clear" then is_member or .is_cleared | not
        elif $role == "re-add" then $state.databases.lack_instances == "yes"
        elif $role == "clients" then is_unverified
        elif $role == "verify" then is_unverified or $state.incident.undecided != []
        else is_member | not end);

    .scripts | [keys[] as $index | .[$index] | . + {$index, is_needed: is_needed, is_pending: is_pending}];

# Takes the document, and returns the other hosts that were removed and that a new machine is expected to replace. A host
# that the inventory retires has no script for joining.
def list_unreplaced_hosts: . as $state | [.scripts[] | select(.role | IN("join", "client-clear")).target] as $replaceable
  | .hosts[] | select(.membership == "removed" and .id != $state.host and IN(.id; $replaceable[]));
