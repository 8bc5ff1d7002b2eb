# Reads the etcd hosts of a patroni.yaml, and names the voters that it lacks. See list_voting_members.
def list_unknown_servers($voters):
  [values as $hosts | ($voters / "\n")[] / " " | select(IN((.[1] / ",")[] | sub(".*//"; ""); $hosts[]) | not)[0]];
