# Output of the tests -> each failure with its first 15 lines, which name it, and its last 30.

function over() {
  for (i = 1; i <= lines; i++) {
    if (i <= 15 || i > lines - 30) print kept[i]
    else if (i == 16) print "..."
  }
  lines = 0
  open = ""
}

# The end of what a failure said: the next test of bats, the next line of a lab's scenario, the next file.
FNR == 1 { over() }
open == "bats" && !/^#/ { over() }
open == "lab" && /^[0-9][0-9a-z-]* +[0-9.]+ s  / { over() }
open == "vitest" && /^[^ ]*[-=\342]/ && NR > started + 2 { over() }

/^not ok/ { over(); open = "bats" }
/^FAILED / { over(); open = "lab" }
/FAIL .*\.test\.ts/ { over(); open = "vitest"; started = NR }
/^left behind:$/ { over(); open = "lab" }
/^== check: / { check = $0 }
/^(error|.* error TS[0-9]+:)/ && check != "" { print check; print }
/^== unit/ { check = "" }

open != "" { kept[++lines] = $0; any = 1 }

END {
  over()
  if (!any) print "none"
}
