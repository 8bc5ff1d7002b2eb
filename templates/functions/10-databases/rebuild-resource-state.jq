# Reconstructs the Control Plane's list of a database's resources (the resource state) after a cancelled task.
# The Control Plane saves that list only at the end of a task's workflow, so a cancellation leaves it out of
# date. Reads the workflow's history, and prints the updated resource state. Prints nothing if no resource has
# changed.
# The history stores each step with the resource state before that step. The last steps ran in parallel and
# share one starting state, so all their results are applied to that state. A step without a result counts as
# failed. If it was creating or deleting a resource, that resource may exist. If it was updating a resource, the
# update must be repeated.
def decode: @base64d | fromjson;

def record($change): ["resources", ($change.resource.identifier | .type, .id)] as $path
  | if $change.type == "delete" then delpaths([$path]) else setpath($path; $change.resource) end;

# Marks the resource of an unfinished workflow step as failed. A wait for a sync event is not marked, because the
# next database update would then begin by repeating that wait, and would hang.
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
