# The status of a row of the final table.
def status: if .problems != [] then "BROKEN" elif any(.unknowns[]?, .excuses[]?; .) then "NOT VERIFIED"
  elif .needs_repair then "REPAIR" else "ok" end;
