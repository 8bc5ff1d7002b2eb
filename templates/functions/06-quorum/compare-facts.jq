# Describes the first difference between two restore plans, comparing the facts that check.sh found on the
# hosts. Ignores timestamps, and the list of databases, which only serves to predict the outcome. A change
# to that list is still noticed, because it raises etcd's revision.
# Decides: whether a restore plan still holds.
def describe_host: "\(.state // "unknown")\(if .revision then " at revision \(.revision)" else "" end)";

[inputs.facts | del(.uptime, .time, .databases)] as [$old, $new]
| first(
  (select($old.progress != $new.progress or $old.earlier != $new.earlier) | "a recovery script has run on this host"),
  ([$old, $new | .servers + .clients] | transpose[]
    | select(.[0].state != .[1].state or .[0].revision != .[1].revision)
    | "\(.[0].id) was \(.[0] | describe_host), and is now \(.[1] | describe_host)"),
  (($old | keys[]) as $name | select($old[$name] != $new[$name])
    | "the fact \"\($name)\" was \($old[$name] | tojson), and is now \($new[$name] | tojson)"))
