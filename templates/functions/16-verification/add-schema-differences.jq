# Reads a row of the final table, and adds the differences from a $comparison that are neither accepted nor $approved.
($comparison[0] // {differences: "", accepted: ""}) as {$differences, $accepted, $id}
| ($differences / "\n" - $accepted / "\n") as $new
| if $comparison == [] then .unknowns += ["the schemas of its nodes could not be read: plan-recovery/log says why"]
  elif $new == [] then .
  elif IN($id; $approved / "," | .[]) then .approved_schema = $differences
  else .needs_repair = true | .notes += $new[:10] + [$new[10:] | select(. != []) | "and \(length) more differences"]
    + ["make the schemas equal (see Schemas differ in databases.md). If they differ on purpose, run bash recover.sh --approve \($id)"]
  end
