# Builds the input that is common to the verification of all databases. `etcd` has the keys from
# read_etcd_database_state, and `run` has this run's options and state. The Control Plane's resource records
# are left out, because they contain private keys.
{etcd: del(.resources), run: {$purpose, $host, $data_dir, $voters, $restart, has_new_voters: ($unknown_for > 0),
  is_from_backup: ($source == "backup"), failed_before: ($failed / "\n" - [""]), approved: ($approved / ","),
  compared: ($compared / "," | map(sub("=.*"; "")) | unique), may_read_rows: ($skips_rows == "")}}
