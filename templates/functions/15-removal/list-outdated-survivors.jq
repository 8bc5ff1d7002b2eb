# Reads the API's description of a database. Finds the nodes that have lost an instance on one of the hosts in $lost, and
# whose other instances are all in $stopped. Prints those other instances.
def is_lost: IN(.host_id; $lost / "," | .[]);

.instances // [] | group_by(.node_name)[] | select(any(is_lost)) | map(select(is_lost | not).id)
| select(. - $stopped / "\n" == [])[]
