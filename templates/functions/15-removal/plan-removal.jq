# Plans the removal of hosts from one database. Reads the result of observe-removal.jq. Prints the API `request` and
# three lists of nodes: `survivors`, `dropped`, and `lost` (dropped, but not by --rebuild). Also prints these `actions`:
#   dump     saves the data of the node that --rebuild names, if there is one
#   repair   copies missed commits between the survivors
#   accept   replaces `repair` if only one node survives, or if the operator accepts divergence
#   remove   sends the request
# Decides: which nodes are dropped.
include "remove-hosts";
include "update-details";

def comma_list: join(", ");

. as {$id, $hosts, $rebuilt} | (.request | remove_hosts($hosts; $rebuilt)) as $request
| [$request.spec.nodes[].name] as $survivors | ([.request.spec.nodes[].name] - $survivors) as $dropped
| (if $hosts == [] then "Drop \($rebuilt) of database \($id)"
  else "Remove \($hosts | comma_list) from database \($id)" + if $dropped == [] then "" else ", dropping \($dropped | comma_list)" end
  end) as $title
| (if $hosts == [] then "" else "?" + ($hosts | map("remove_host=\(.)") | join("&")) end) as $query
| {$title, $request, $hosts, $rebuilt, $survivors, $dropped, lost: ($dropped - [$rebuilt]), actions: [
  (select($rebuilt != "") | {action: "dump",
    text: "Make \($rebuilt) refuse writes, let the other nodes catch up with it, and dump it to a file"}),
  if $survivors[1] == null then {action: "accept", text: "Keep the rows of \($survivors | comma_list), the only node left"}
  elif .accepts_divergence then {action: "accept",
    text: "Leave the rows of \($survivors | comma_list) as they are, as --accept-divergence asks, and record any difference"}
  else {action: "repair", text: "If one of \($survivors | comma_list) has missed commits, start the repair script"} end,
  {action: "remove", is_irreversible: true,
    details: (describe_update($request; $query) + describe_slot_correction($dropped)),
    text: (if $dropped == [] then "Drop the instances and services on \($hosts | comma_list)" else "Drop node \($dropped | comma_list)" end)}]}
