# Reads the rows of the final table as an array, and prints them in one line.
include "database-status";

(group_by(status) | map("\(if length > 3 then length else map(.id) | join(", ") end) \(.[0] | status)") | join("; "))
+ if any(.notes[]?) or any(status != "ok") then ". The table above says what is left" else "" end
