# Returns the voting members of etcd that a patroni.yaml does not list. The input is that file's etcd endpoints.
# $voters is the output of list_voting_members.
def list_voters_not_in_config($voters):
  [values as $hosts | ($voters / "\n")[] / " " | select(IN((.[1] / ",")[] | sub(".*//"; ""); $hosts[]) | not)[0]];
