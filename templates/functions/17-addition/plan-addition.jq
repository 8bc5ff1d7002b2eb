# Plans how a database gets its replaced hosts back. Reads the database's current state, and prints the
# remaining `actions`. The table at the end of this file lists the possible actions in order, with
# conditions. Each condition is tested as if the actions above it had been applied. When a script plans
# again after an action, it skips the rows up to that action.
# Decides: which updates a database gets.
include "addition-facts";
include "addition-actions";

# Returns the state that the database will have once $action has been applied.
def after($action):
  .record = ($action.record // .record) | .request = ($action.request // .request | del(.spec.nodes[].source_node));

# Evaluates one row of the table below: adds the action to the plan if its condition holds.
def transition($stage; condition; action):
  .transition += 1
  | if .transition > .last_transition and condition then
      (action + {$stage, transition}) as $action | .actions += [$action] | after($action)
    else . end;

# Plan no action at all in two cases:
# - A node would be dropped, but could not be added again in the same run, unless its host has left the cluster.
# - A failed attempt has left instances to delete, but the retry cannot start until more hosts have joined.
(if .removal then after(removal) else . end) as $remaining
| ($remaining | awaited_hosts) as $awaited_hosts
| (.removal != null and (.removal.rebuilt != "" or .record.lost_hosts == null)
  and ($remaining | hosts_to_add == [])) as $cannot_add_again
| .actions = [] | .transition = 0
| if .last_transition == 0 and ($cannot_add_again or ($awaited_hosts != [] and half_added_hosts != [])) then .
  elif .is_restoring then
    transition("restored"; needs_opening; opening)
  else .
    #            stage       condition                                                  action
    | transition("lost";     .removal or .record.lost_hosts;                            removal)
    | transition("failed";   needs_addition and half_added_hosts != [];                 withdrawal)
    | transition("absent";   needs_addition and must_back_up_before(addition.request);  backup)
    | transition("absent";   needs_addition;                                            addition)
    | transition("copied";   copied_nodes != [];                                        completion)
    | transition("complete"; needs_verification;                                        verification)
    | transition("verified"; .record.copied[0];                                         acceptance)
    | transition("verified"; needs_opening and must_back_up_before(opening.request);    backup)
    | transition("verified"; needs_opening;                                             opening)
    | transition("open";     .record.closed[0];                                         forgetting)
    | transition("open";     .record.first_backups[0];                                  backup)
  end
| {title: "Update database \(.id)", actions, $awaited_hosts, $cannot_add_again}
