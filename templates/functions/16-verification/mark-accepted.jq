# Reads a database's verification report, and sets `is_accepted` on the findings that the operator has accepted.
# $id is the --accept ID for the remaining findings. If it is among the $given IDs, those findings are accepted too.
# Otherwise it is offered as `acceptance_id`. If the accepted findings have changed, adds the action that saves them.
# A finding that has disappeared loses its acceptance, unless the database is broken or could not be verified. In that
# case some checks were skipped, so the finding may still apply.
[.accepted_findings[]?] as $before | [.findings[].identity | values] as $current
| ($id != "" and IN($id; ($given / ",")[])) as $is_given
| (.blocker != null or any(.findings[].status; IN("broken", "unknown"))) as $is_incomplete
| ([($before[] | select($is_incomplete or IN($current[]))), (select($is_given) | $current[])] | unique) as $accepted
| .accepted_findings = $accepted
| .findings[] |= (.is_accepted = IN(.identity; $accepted[]))
| .acceptance_id = (if $id == "" or $is_given then null else $id end)
| .used_acceptance_id = (if $is_given then $id else null end)
| .actions += [select($accepted != $before) | "accept"]
