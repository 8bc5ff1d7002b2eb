# Reads the records of unfinished promotions, and then rows of the table. Until then, nobody knows whether rows are missing.
input as $records | inputs | .id as $id
| .unknowns += [$records | keys[] | . / ":" | select(.[0] == $id)
  | "\(.[1]) has been promoted, and not yet compared with all other nodes: run bash recover.sh when they are up"]
