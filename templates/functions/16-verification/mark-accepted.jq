# Reads a database's verification report, and sets `is_accepted` on the findings that the operator has
# accepted.
# $id is the ID with which the operator can accept all remaining findings. $given lists the IDs passed with
# --accept. If $given includes $id, the remaining findings are accepted too. Otherwise the report offers $id
# in its field `acceptance_id`.
# If the set of accepted findings has changed, adds the action `accept`, which saves that set in etcd. That action
# also closes the accepted warnings about missing rows.
# A finding that has disappeared loses its acceptance, unless the database is broken or unverified. In such
# a database, the check behind the finding may just have been skipped.
[.accepted_findings[]?] as $before | [.findings[].identity | values] as $current
| ($id != "" and IN($id; ($given / ",")[])) as $is_given
| (.blocker != null or any(.findings[].status; IN("broken", "unknown"))) as $is_incomplete
| ([($before[] | select($is_incomplete or IN($current[]))), (select($is_given) | $current[])] | unique) as $accepted
| .accepted_findings = $accepted
| .findings[] |= (.is_accepted = IN(.identity; $accepted[]))
| .acceptance_id = (if $id == "" or $is_given then null else $id end)
| .used_acceptance_id = (if $is_given then $id else null end)
| .actions += [select($accepted != $before or any(.findings[]; .rule == "repair-note" and .is_accepted))
  | "accept"]
