# Reads a database's verification report, and sets `is_accepted` on the findings that the operator has accepted.
# $id is the --accept ID for the remaining findings. If the operator has passed that ID (in $given), those findings are
# accepted too. Otherwise the ID is offered in the field `acceptance_id`. Any change adds the action `accept`, which
# saves the accepted findings in etcd.
# When a finding disappears, its acceptance is deleted. In a broken or unverified database the acceptance is kept,
# because the check behind the finding may just have been skipped.
[.accepted_findings[]?] as $before | [.findings[].identity | values] as $current
| ($id != "" and IN($id; ($given / ",")[])) as $is_given
| (.blocker != null or any(.findings[].status; IN("broken", "unknown"))) as $is_incomplete
| ([($before[] | select($is_incomplete or IN($current[]))), (select($is_given) | $current[])] | unique) as $accepted
| .accepted_findings = $accepted
| .findings[] |= (.is_accepted = IN(.identity; $accepted[]))
| .acceptance_id = (if $id == "" or $is_given then null else $id end)
| .used_acceptance_id = (if $is_given then $id else null end)
| .actions += [select($accepted != $before) | "accept"]
