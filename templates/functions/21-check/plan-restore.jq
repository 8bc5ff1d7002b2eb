# Reads the facts that check.sh has collected, and prints the restore plan. derive_restore_plan adds its checksum.
# Decides: what phases 1 to 4 do.
include "promotion-rule";
include "orchestrator-plan";
include "list-effects";
include "describe-effect";

# Lists the servers that the operator must confirm as powered off or isolated. Leaves out a server if this
# recovery has stopped its Control Plane. Such a server is harmless, and powering it off would take its
# databases down.
def servers_to_fence:
  .host as $host
  | def is_unaccounted_for: .id != $host and .state == "unreachable" and (has_flag("stopped") | not);
  [.servers[] | select(has_flag("moving") or is_unaccounted_for).id]
  + if .source == "backup" then .backup.voters - [.servers[].id] else [] end;

# Whether phase 3 has to invalidate the etcd auth tokens from before the restore. That forces any instance
# or client host that has kept running to log in to etcd again.
def must_invalidate_tokens:
  .tokenWindow == "always" or (.tokenWindow == "if-needed"
    and (.clients != [] or survivors != [] or keeps_instances_running or .earlier.invalidatesTokens));

# Whether phase 3 has to run again. It must if an earlier attempt kept the existing primaries, and the
# restore plan now decides differently. The primaries that were kept may be outdated.
def must_repeat_phase_3($promotion):
  .earlier.promotion | .rule == "keep-primaries" and del(.currentRevision) != ($promotion | del(.currentRevision));

# Lists the names of the steps that phases 1 to 4 will run, in order.
def steps($promotion):
  restore_source as $source | (own | has_flag("moved")) as $has_moved
  | {"save-snapshot": ($source | IN("own", "freshest")),
    "take-backup": ($source | IN("backup", "freshest")),
    "repeat-phase-3": must_repeat_phase_3($promotion)}
  + orchestrator_steps
  + {"stop-service": true,
    "set-address": $has_moved,
    "install-credentials": .backup.hasCredentials,
    "swap-data": true,
    "hold-promotions": true,
    "move-instances": $has_moved,
    "invalidate-tokens": must_invalidate_tokens,
    "start-service": true}
  | [to_entries[] | select(.value).key];

# Whether an effect in the restore plan may promote a replica.
def is_promotion:
  .kind | IN("may-be-promoted", "is-promoted", "is-promoted-if-caught-up", "is-promoted-if-running");

promotion as $promotion | [effects($promotion)] as $effects
| {format: "restore-plan/1", source: restore_source, $promotion, fence: servers_to_fence, survivors: survivors,
  steps: steps($promotion),
  effects: ($effects | map(.text = (.text // describe_effect))),
  irreversible: [irreversible_orchestrator_effects,
    {kind: "accepts-writes", text: "the restored cluster accepts writes, which a rollback would lose"},
    (select(any($effects[]; is_promotion)) | {kind: "promotes", text: "promoting a replica"})],
  # Ask the operator about a network partition only if some database node may have replicas.
  asksAboutPartition: ($promotion.reason == "partition"
    and (.databases == null or any(.databases.nodes[]; .instances | length > 1))),
  facts: .}
