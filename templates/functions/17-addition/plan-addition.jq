# Plans how a database gets its replaced hosts back. Reads the observed state of the database, and prints the `actions`
# that are left. The table at the end lists the possible actions in order, each with its condition. A condition is
# evaluated against the state that the earlier actions will leave. A run goes through the table from top to bottom, and
# never returns to an earlier row.
include "addition-facts";
include "addition-actions";

def after($action):
  .record = ($action.record // .record) | .request = ($action.request // .request | del(.spec.nodes[].source_node));

def transition($stage; condition; action):
  .transition += 1
  | if .transition > .last_transition and condition then
      (action + {$stage, transition}) as $action | .actions += [$action] | after($action)
    else . end;

# Plan no action at all if a node would be dropped but could not be added again in the same run. Likewise, do not
# delete the instances of a failed attempt while other hosts still have to join before the next attempt.
(if .removal then after(removal) else . end) as $remaining
| ($remaining | awaited_hosts) as $awaited_hosts
| (.removal != null and ($remaining | hosts_to_add == [])) as $cannot_add_again
| .actions = [] | .transition = 0
| if .last_transition == 0 and ($cannot_add_again or ($awaited_hosts != [] and half_added_hosts != [])) then .
  elif .is_restoring then
    transition("restored"; needs_opening; opening)
  else .
    #            stage       condition                                               action
    | transition("lost";     .removal;                                               removal)
    | transition("failed";   needs_addition and half_added_hosts != [];              withdrawal)
    | transition("absent";   needs_addition and lacks_backup_for(addition.request);  backup)
    | transition("absent";   needs_addition;                                         addition)
    | transition("copied";   copied_nodes != [];                                     completion)
    | transition("complete"; needs_verification;                                     verification)
    | transition("verified"; .record.copied[0];                                      acceptance)
    | transition("verified"; needs_opening and lacks_backup_for(opening.request);    backup)
    | transition("verified"; needs_opening;                                          opening)
    | transition("open";     .record.closed[0];                                      forgetting)
    | transition("open";     .record.first_backups[0];                               backup)
  end
| {title: "Update database \(.id)", actions, $awaited_hosts, $cannot_add_again}
