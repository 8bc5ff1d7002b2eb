# Reads the observed state of a database, and prints the `actions` that are left to give it its hosts back. The table at
# the end lists the possible transitions in order. Each condition is evaluated against the state that the earlier
# actions will leave. A run takes the transitions from top to bottom, and never goes back to an earlier one.
include "addition-facts";
include "addition-actions";

def after($action):
  .record = ($action.record // .record) | .request = ($action.request // .request | del(.spec.nodes[].source_node));

def transition($stage; condition; action):
  .transition += 1
  | if .transition > .last_transition and condition then
      (action + {$stage, transition}) as $action | .actions += [$action] | after($action)
    else . end;

# A node is dropped only if it can be added again in the same run. Otherwise no action at all is planned. The
# same goes for a half-added node, while other hosts have to join before the next attempt.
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
