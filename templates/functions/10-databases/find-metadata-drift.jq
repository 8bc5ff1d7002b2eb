# Finds drift in a database's replication metadata: the replication sets, tables, subscriptions, sequences, views and
# extensions that are missing or wrong on a node. Reads the nodes' current metadata, and the metadata saved at the last
# backup (see add_saved_metadata). Prints an array of differences, in the order in which to fix them. Each has:
#   node, kind, text   the affected node, the kind of object, and a description
#   sql                the statement that fixes the difference on that node
#   is_certain         whether the statement is known to be right, so that no operator has to decide about it
#   is_of_rebuilt      whether the difference was caused by rebuilding a node
#   repair             a description of the rows that may be missing as a result
include "expectations";

# Quotes a value as a SQL string literal.
def literal: if . == null then "NULL" else "\u0027\(gsub("\u0027"; "\u0027\u0027"))\u0027" end;
# Wraps a SQL statement so that Spock does not replicate it to the other nodes.
def unreplicated: "SET spock.enable_ddl_replication = off; \(.)";

# Reads a node's metadata, and returns the replication sets that contain $table. For a partitioned table,
# `default_insert_only` is returned as `default`. Spock picks either set, depending on how the table was
# created. The choice is harmless, because only the partitions' sets decide which rows replicate. A
# partitioned table does need some set, or Spock would not copy its partitions to a new node.
def membership($table): . as $node_metadata | .tables[$table] | values
  | if $node_metadata.parents[$table] then map(.set |= sub("^default_insert_only$"; "default")) | unique else . end;

# Returns the replication sets that $table should be in on $node, or nothing if it is in those sets already.
def expect_table($node; $table): .metadata as $metadata | ($metadata[$node] | membership($table)) as $now
  | if is_rebuilt($node) then
      first((saved_value($node; .tables[$table]) | {sets: ., is_certain: true}),
        # Else copy another node's sets. A row filter makes that uncertain, as filters often differ by node.
        ($metadata[model_nodes($node)].tables[$table] | values | {sets: ., is_certain: all(.filter == null)}))
    else
      [$metadata[original_nodes] | membership($table)] as $all
      | select($all | any(map(.set) != ($now | map(.set))))
      | {sets: (.saved_metadata[$node].tables[$table] // ($all | max_by(length)))}
      | select((.sets | map(.set)) != ($now | map(.set)))
    end
  | select((.sets as $sets | $metadata[$node] | .tables = {($table): $sets} | membership($table)) != $now);

# Finds the tables that are in the wrong replication sets on a node.
def table_drift: nodes as $node | .metadata[$node].tables as $tables | ($tables | keys[]) as $table
  | $tables[$table] as $now | expect_table($node; $table) | (.sets | map(.set) | join(", ")) as $names
  | . + {$node, kind: "table", sql: ([
      (($now - .sets)[] | "SELECT spock.repset_remove_table(\(.set | literal), \($table | literal), false);"),
      ((.sets - $now)[] | "SELECT spock.repset_add_table(\(.set | literal), \($table | literal), include_partitions => false"
        + if .columns then ", columns => ARRAY[\(.columns | map(literal) | join(", "))]" else "" end
        + if .filter then ", row_filter => \(.filter | literal));" else ");" end)] | join(" "))}
  + if .sets == [] then {text: "\($node) replicates \($table), which should be local to that node"}
    elif .is_certain == false then {text: "no backup has recorded the row filter of \($table) on \($node), so this statement uses the filter of another node"}
    else {text: "\($node) does not replicate \($table) (\($names)) as it should"} end
  + if $now == [] then {repair: "other nodes may be missing rows of \($node), which did not replicate \($table)"} else {} end;

# Finds the tables that one node replicates and another node lacks.
def missing_tables: nodes as $node | (nodes | select(. != $node)) as $other
  | (.metadata[$other].tables | to_entries[] | select(.value != []).key) as $table
  | select(.metadata[$node].tables[$table] == null)
  | select(.saved_metadata[$other].tables[$table] == null or .saved_metadata[$node].tables[$table] != null)
  | {$node, kind: "missing table", text: "\($node) has no table \($table), which \($other) replicates: create it there",
    repair: "\($node) is missing rows of \($table), because it had no such table"};

# Finds the replication sets that are missing or different on a rebuilt node.
def replication_set_drift: rebuilt_nodes as $node | .metadata[$node].sets as $now
  | ([{}, .metadata[model_nodes($node)].sets, .saved_metadata[$node].sets] | add | to_entries[])
    as {key: $set, value: $actions}
  | select($now[$set] != $actions)
  | {$node, kind: "set", is_certain: true, text: "the replication set \($set) on \($node) is missing or differs",
    sql: "SELECT spock.repset_\(if $now[$set] then "alter" else "create" end)(\($set | literal), \($actions | map(tostring) | join(", ")));"};

# True if $node should subscribe to the replication set $set of $provider. The metadata saved at the last
# backup decides. If there is none, the surviving nodes' subscriptions to each other decide. This matters
# because the Control Plane gives only the default sets to the subscriptions to and from a new node.
def should_subscribe($node; $provider; $set):
  if .saved_metadata[$node].subscriptions[$provider] and .saved_metadata[$provider].sets[$set] then
    any(.saved_metadata[$node].subscriptions[$provider].sets[]; . == $set)
  else
    [.metadata[original_nodes].subscriptions[original_nodes] | values] as $others
    | any(.metadata[].tables[][]; .set == $set) and ($others == [] or IN($set; $others[].sets[]))
  end;

# Finds the replication sets that are missing from a subscription, if either of its nodes was rebuilt.
def subscription_drift: nodes as $node | (.metadata[$node].subscriptions | to_entries[]) as {key: $provider, $value}
  | select(.metadata[$provider] and (is_rebuilt($node) or is_rebuilt($provider)))
  | ((.metadata[$provider].sets | keys) - $value.sets)[] as $set | select(should_subscribe($node; $provider; $set))
  | {$node, $provider, $set, kind: "subscription", is_certain: true, is_of_rebuilt: true,
    text: "\($node) does not subscribe to the set \($set) of \($provider)",
    sql: "SELECT spock.sub_add_repset(\($value.name | literal), \($set | literal));",
    repair: "\($node) may be missing rows of \($provider), because it did not subscribe to the set \($set)"};

# Finds the sequences that have started over on a rebuilt node, and suggests SQL to advance them. Copying a
# node does not copy sequence values. Each node usually has its own range of values, which a backup records.
# Without a backup, the SQL starts a new range far above all values in use.
def sequence_drift: rebuilt_nodes as $node
  | (.metadata[$node].sequences | to_entries[]) as {key: $name, value: $now}
  | [expected_sequence($node; $name)][0] as $before
  | [.metadata[].sequences[$name] | select(.is_called).next] as $used
  | {$node, kind: "sequence"}
  + if $before then
      select(($now | is_behind($before)) or (($now.is_called | not) and $now.definition != $before.definition))
      | {text: "the sequence \($name) on \($node) has restarted. This statement moves it a million values past its position at the last backup",
        sql: ("ALTER SEQUENCE \($name) \($before.definition) RESTART; "
          + "SELECT setval(\($name | literal), \($before.next) + \($before.increment) * 1000000::bigint);"
          | unreplicated)}
    else
      select(($now.is_called | not) and ($now.has_rows or $used != []))
      | select(.metadata[$node].tables[$now.table // ""] != [])
      | ([nodes] | index([$node]) + 1) as $rank
      | ([($now | select(.table) | "(SELECT max(\(.column)) FROM \(.table))"), $used[], "0"] | join(", ")) as $highest
      | {text: "the sequence \($name) on \($node) has restarted, and no backup has recorded its range. This statement starts a new range",
        sql: ("ALTER SEQUENCE \($name) NO MAXVALUE; "
          + "SELECT setval(\($name | literal), greatest(\($highest))::bigint + \($rank)00000000);" | unreplicated)}
    end;

# Returns the SQL that moves the sequence $name past its position on every node: by a million values, or by 1%
# of its remaining values if that is less. The margin covers what other nodes use until the statement has run.
def advance_past_all_nodes($name): [.metadata[].sequences[$name] | values] as $copies
  | (if $copies[0].increment | startswith("-") then ["least", "seqmin"] else ["greatest", "seqmax"] end)
    as [$furthest, $bound]
  | "SELECT setval(seqrelid, (used + seqincrement * least(1000000, div(\($bound) - used, seqincrement * 100.0)))::bigint) "
    + "FROM pg_sequence, CAST(\($furthest)(\($copies | map(.next) | join(", "))) AS numeric) AS used "
    + "WHERE seqrelid = \($name | literal)::regclass;";

# Finds the sequences that the lost node had in replication sets, and the rebuilt node does not. Spock
# overwrites the subscribers' sequence with the published value, even if that moves it backwards. Applications
# may have used the sequence on another node since the loss, so it is advanced first.
def published_sequence_drift: rebuilt_nodes as $node
  | (.metadata[$node].sequences | to_entries[]) as {key: $name, value: $now}
  | (saved_value($node; .sequences[$name].sets) - $now.sets) as $sets | select($sets != [])
  | {$node, kind: "published sequence", is_certain: true,
    text: "\($node) does not replicate the sequence \($name) (\($sets | join(", "))) as it should",
    sql: ([advance_past_all_nodes($name),
      ($sets[] | "SELECT spock.repset_add_seq(\(literal), \($name | literal), true);")] | join(" "))};

# Finds the sequences that another node publishes, and that are behind on the node that is being completed.
# Spock does not copy their values, and sends the next one only when the sequence has advanced. A subscriber may
# lag behind at any time, so this is not checked once the node is complete.
def received_sequence_drift: (.rebuilt as $node | select(.metadata[$node // ""]) | $node) as $node
  | (.metadata[$node].sequences | to_entries[]) as {key: $name, value: $now}
  | select(any(.metadata[original_nodes].sequences[$name] | select(.sets[0]);
    . as $theirs | $now | is_behind($theirs)))
  | {$node, kind: "published sequence", is_certain: true, sql: advance_past_all_nodes($name),
    text: "the sequence \($name) on \($node) is behind the node that replicates it"};

# Finds the materialized views that are empty on a rebuilt node, but should be populated.
def view_drift: rebuilt_nodes as $node | (.metadata[$node].views[] | select(.is_populated | not).name) as $name
  | select(first((.saved_metadata[$node], .metadata[model_nodes($node)]).views[]?
    | select(.name == $name)).is_populated)
  | {$node, kind: "view", is_certain: true, text: "the materialized view \($name) on \($node) is empty",
    sql: ("REFRESH MATERIALIZED VIEW \($name);" | unreplicated)};

# Finds the Postgres extensions that a rebuilt node lacks.
def extension_drift: rebuilt_nodes as $node
  | (first(saved_value($node; .extensions), .metadata[model_nodes($node)].extensions)
    - .metadata[$node].extensions)[]
  | {$node, kind: "extension", is_certain: true, text: "\($node) lacks the extension \(.)",
    sql: ("CREATE EXTENSION IF NOT EXISTS \(.) CASCADE;" | unreplicated)};

drop_metadata_of_other_database | . as $all
| [extension_drift, replication_set_drift, table_drift, missing_tables, subscription_drift,
  sequence_drift, received_sequence_drift, published_sequence_drift, view_drift]
| map(.node as $node | .is_of_rebuilt //= ($all | is_rebuilt($node)))
