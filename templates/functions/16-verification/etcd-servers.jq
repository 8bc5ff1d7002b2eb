# Returns the voting members of etcd that are missing from an instance's patroni.yaml. The input is the list
# of etcd endpoints in that file. $voters has a line NAME CLIENT_URLS for each voting member.
def list_voters_not_in_config($voters):
  [values as $hosts | ($voters / "\n")[] / " " | select(IN((.[1] / ",")[] | sub(".*//"; ""); $hosts[]) | not)[0]];
