# Warns about each surviving primary whose disk may fill up with retained WAL while a new node is copied. Reads the
# result of disk-usage.sql for each primary, with its `id`. The estimate assumes that the copy runs at 10 MB/s, and that
# the other steps take ten minutes.
def megabytes: "\(. / 1048576 | ceil) MB";

(map(.size) | max / 10485760 + 600) as $seconds
| .[] | (.wal_rate * $seconds) as $wal
| if .free == null then "could not check the free disk space of \(.id)"
  elif $wal <= .free then empty
  else "\(.id) has \(.free | megabytes) free, but may have to retain \($wal | megabytes) of WAL during the copy. "
    + "Make room on that disk first" end
