# Reads a report from jq_identify_findings, and marks its accepted findings. If $id is among the $given IDs, it
# accepts the other findings and becomes the report's `used_acceptance_id`. Otherwise it is offered as `acceptance_id`.
# Asks for the action `accept` if the list of accepted findings has changed.
# A finding that is gone loses its acceptance. But a database with a fault has not been examined completely, so its
# findings may only be hidden.
[.accepted_findings[]?] as $before | [.findings[].identity | values] as $current
| ($id != "" and IN($id; ($given / ",")[])) as $is_given
| (.blocker != null or any(.findings[].status; IN("broken", "unknown"))) as $is_incomplete
| ([($before[] | select($is_incomplete or IN($current[]))), (select($is_given) | $current[])] | unique) as $accepted
| .accepted_findings = $accepted
| .findings[] |= (.is_accepted = IN(.identity; $accepted[]))
| .acceptance_id = (if $id == "" or $is_given then null else $id end)
| .used_acceptance_id = (if $is_given then $id else null end)
| .actions += [select($accepted != $before) | "accept"]
