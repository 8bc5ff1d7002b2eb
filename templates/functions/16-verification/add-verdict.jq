# Reads a row of the final table and the verdict on its rows, and adds that. $reasons say why rows may differ. $status is
# that of the repair script in this $mode, or null if it has not run. The row `is_pending` if --apply has work to do.
input as $row | input as $verdict | $row | ($verdict.findings // []) as $findings
| ($mode == "apply" and ($status == 0 or $status == 78)) as $is_fresh
| .is_pending = if $status == null then $reasons != "" or ($findings != [] and $may_compare) else $status != 0 end
| if $verdict.is_unfinished then .unknowns += $findings
  elif $mode == "apply" and $status != null and ($is_fresh | not) then
    .unknowns += ["its rows could not be compared: see the error above"]
  elif $findings != [] then .needs_repair = true | .notes += $findings
  elif $reasons != "" and $mode == "preview" then
    .unknowns += ["a dry run records no verdict on its rows: see the comparison above"]
  elif $reasons != "" and ($is_fresh | not) then .unknowns += [$reasons / "\n" | .[] | "\(.): run bash recover.sh"]
  elif $is_fresh then .is_compared = true
  else .remarks = $verdict.remarks[1:] end
