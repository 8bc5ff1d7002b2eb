# Formats the effects of a script as a table for the confirmation prompt. Each input line has a subject
# (such as a host or a database node), the kind of effect, and its description. A table of more than 14 rows
# is shortened by merging rows with the same description. $all turns that off.
def in_order_by(key): to_entries | group_by(.value | key) | sort_by(.[0].key) | map(map(.value));
# Joins a list of names for one table row, and shortens a list of more than eight. The line "Cannot be undone" names
# everything that is destroyed, however long that list is.
def abridge: if length == 1 then first
  elif length > 8 then "each of \(.[:2] | join(", ")) and \(length - 2) more" else "each of \(join(", "))" end;

[inputs | capture("^(?<subject>[^ ]+) [^ ]+ (?<outcome>.*)")] | in_order_by(.) | map(first) | [in_order_by(.subject)[][]]
| if $all or length <= 14 then .
  else in_order_by(.outcome) | map({subject: (map(.subject) | abridge), outcome: .[0].outcome}) end
# A merged row reads as a sentence, so its subject does not widen the first column.
| ([0, (.[].subject | select(contains(" ") | not) | length | select(. <= 24))] | max) as $width
| .[] | "  \(.subject)\(" " * ([$width + 2 - (.subject | length), 1] | max))\(.outcome)"
