# Reads the rows of the final table. Adds the $result of comparing the nodes of $database, in the words of $description.
def add_note($text; $remedy): .needs_repair = true | .notes += ["\($text): " + if .is_repairable then "run bash recover.sh"
  else "see Repairing a node in databases.md\($remedy)" end];

if .id != $database then .
elif $result == null then .unknowns += ["\($description.differing): see the warning above"]
else .is_repairable = ($result.pending != [] and $result.errors == [])
  | reduce ($description.differing | values) as $text (.;
    add_note($text; ", then run bash recover.sh --source-of-truth \($database)=NODE"))
  | reduce ($description.skipped | values) as $text (.; add_note($text; ""))
end
