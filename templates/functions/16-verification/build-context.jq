# Reads the result of read_records, and adds what this run knows. The resources are left out, because of their keys.
{etcd: del(.resources), run: {$purpose, $host, $data_dir, $voters, $restart,
  is_from_backup: ($source == "backup"), failed_before: ($failed / "\n" - [""]), approved: ($approved / ","),
  compared: ($compared / "," | map(sub("=.*"; "")) | unique), may_read_rows: ($skips_rows == "")}}
