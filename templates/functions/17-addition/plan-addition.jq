# Reads the observation of a database, and prints the `actions` that are left. Each transition sees the database as the
# one before will leave it. A run takes them from top to bottom, and never goes back.
include "addition-facts";
include "addition-actions";

def after($action):
  .record = ($action.record // .record) | .request = ($action.request // .request | del(.spec.nodes[].source_node));

def transition($stage; condition; action):
  .transition += 1
  | if .transition > .last_transition and condition then
      (action + {$stage, transition}) as $action | .actions += [$action] | after($action)
    else . end;

awaited_hosts as $awaited_hosts | .actions = [] | .transition = 0
| if .is_restoring then
    transition("restored"; needs_opening; opening)
  else .
    #            stage       condition                                               action
    | transition("lost";     .removal and (after(removal) | needs_addition);         removal)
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
| {title: "Update database \(.id)", actions, $awaited_hosts}
