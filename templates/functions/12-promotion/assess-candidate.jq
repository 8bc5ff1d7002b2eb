# Makes $id the winner of a surveyed node, and sets its outcome. $outdated lists the instances with commits that it lacks.
.winner = (.answered[] | select(.id == $id))
  | .outdated = [(.answered[] | select(IN(.id; $outdated / "\n" | .[]))), (.silent[] | select(.is_registered))]
  | .left_out = .silent - .outdated
  | .outcome = if .outdated == [] or .chosen then "promote" else "diverged" end
