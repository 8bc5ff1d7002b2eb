# Brings a database's resource state up to date after a cancelled task. The resource state is the Control
# Plane's list of the database's resources. The Control Plane saves it only when a task's workflow finishes.
# Reads the workflow's history, and prints the new resource state, or nothing if no resource has changed.
#
# The history has the state from before each step. The last steps ran in parallel from the same state, so
# this program applies all of their results to that state. A step without a result counts as failed:
# - If the step was creating or deleting a resource, the resource may exist.
# - If the step was updating a resource, the update must be repeated.
def decode: @base64d | fromjson;

# Applies one step's change to the resource state: deletes the resource, or stores its new version.
def record($change): ["resources", ($change.resource.identifier | .type, .id)] as $path
  | if $change.type == "delete" then delpaths([$path]) else setpath($path; $change.resource) end;

# Marks the resource of an unfinished workflow step as failed, so that the next database update retries it.
# Skips a step that waits for a Spock sync event: the next update would retry that wait first, and hang.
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
