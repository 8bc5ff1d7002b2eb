# Judges one node's instances. Each finding has a text and one of these kinds:
#   problem      it is broken
#   unknown      it could not be verified
#   excused      it could not be verified, for a reason that the operator knows of
# A finding with `repair` also means that rows may be missing, even after its cause has been fixed. One that
# `is_final` is reported at once, because waiting could only hide it.
def problem($text): {kind: "problem", $text};
def unknown($text): {kind: "unknown", $text};
def excused($text): {kind: "excused", $text};
def listed($ids): IN(.id; $ids / "\n" | .[]);

def judge_silence($has_primary):
  if listed($quarantined) then problem("\(.id) is waiting for its data to be checked: run bash recover.sh on \(.host_id)")
  elif listed($stopped) then excused("\(.id) was stopped on purpose: start it when you need it")
  elif listed($failed) then excused("\(.id) had failed before the recovery")
  elif listed($lost) and $has_primary then
    problem("\(.id) has no data on \($host): mount its disk, or rebuild it with bash recover.sh --database \(.database_id)")
  elif listed($lost) then problem("\(.id) has no data on \($host): mount its disk, or restore a database backup")
  elif {id: .node_name} | listed($paused) then
    problem("\(.id) does not answer, and a paused Patroni does not start Postgres: run patronictl resume on \(.host_id)")
  elif .status | IN("available", "backing_up") then
    unknown("could not query \(.id) from \($host): plan-recovery/log says why")
  else problem("\(.id) is \(.status)\(if .error then " (\(.error))" else "" end): check Patroni on \(.host_id)") end;

def judge_patroni:
  select(listed($registered) | not) | .id as $id
  | problem("the Patroni of \($id) on \(.host_id) is not connected to etcd: \($restart | sub("INSTANCE"; $id))");

def judge_replica($primary):
  if .is_contained == false then
    problem("\(.id) has commits that its primary \($primary.id) lacks: see Databases in the manual")
    + {is_final: true, repair: "\(.id) had commits that its primary \($primary.id) lacked"}
  elif IN(.id; $primary.state.replicas[]) | not then
    problem("\(.id) does not stream from \($primary.id): check Patroni on \(.host_id)")
  elif .has_caught_up == false then problem("\(.id) lacks the latest commits of \($primary.id): it may be catching up")
  elif .is_contained and .has_caught_up then empty
  else unknown("could not compare the commits of \(.id) and \($primary.id)") end;

def judge_archiving:
  if .state.is_archiving | not then problem("\(.id) has backups, but its archive_command does not run pgBackRest")
  elif .archived == false then problem("\(.id) cannot archive its WAL: check its Postgres log and its repository")
  elif .archived then empty
  else unknown("could not tell whether \(.id) archives its WAL") end;
