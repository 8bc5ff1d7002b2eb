# Reads a workflow's history, and prints the resource state that it would have saved had it failed at that point. Prints
# nothing if it has changed no resource.
#
# Each step starts with a copy of the state so far. The steps that have the last copy ran side by side, and are applied to
# it. One without a result counts as failed: what it has created or was deleting may exist, and an update is repeated.
def decode: @base64d | fromjson;

def record($change): ["resources", ($change.resource.identifier | .type, .id)] as $path
  | if $change.type == "delete" then delpaths([$path]) else setpath($path; $change.resource) end;

# A wait creates nothing. If it were recorded, the next update would begin by repeating it, forever.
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
