# Reads the etcd endpoints from a patroni.yaml, and returns the names of the voting members that are not among them.
# $voters is the output of list_voting_members.
def list_unknown_servers($voters):
  [values as $hosts | ($voters / "\n")[] / " " | select(IN((.[1] / ",")[] | sub(".*//"; ""); $hosts[]) | not)[0]];
