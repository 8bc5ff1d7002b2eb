# The Control Plane saves its list of a database's resources (the resource state) only at the end of a workflow, so a
# cancelled workflow leaves that list out of date. This program reads the workflow's history, and prints the state that
# the workflow would have saved had it failed at that point. Prints nothing if no resource has changed.
# The history gives each step the resource state so far. The steps that were given the latest state ran in parallel, so
# the results of all of them are applied to that state. A step without a result counts as failed: a resource that it was
# creating or deleting may exist, and a resource that it was updating has to be updated again.
def decode: @base64d | fromjson;

def record($change): ["resources", ($change.resource.identifier | .type, .id)] as $path
  | if $change.type == "delete" then delpaths([$path]) else setpath($path; $change.resource) end;

# Marks the resource of an unfinished workflow step as failed. A step that only waits for a sync event is skipped:
# if it were marked as failed, the next update would begin by repeating the wait, which would never end.
def as_failed: select(.type != "delete" and .resource.identifier.type != "database.wait_for_sync_event")
  | .resource += {error: "plan-recovery: its task was cancelled", needs_recreate: (.type == "create")};

reduce (inputs.event | .seid |= tostring) as $event ({};
  if $event.attr.name == "ApplyEvent" then
    ($event.attr.inputs[0] | decode) as $step
    | if .state == $step.state then . else $step | {database_id, state} end
    | .steps[$event.seid] = {request: $step.event}
  elif $event.attr.result and .steps[$event.seid] then
    .steps[$event.seid].result = ($event.attr.result | decode).event
  else . end)
| select(.state)
| [.steps[] | .result // (.request | as_failed)] as $changes
| {database_id, state: (reduce $changes[] as $change (.state; record($change)))}
