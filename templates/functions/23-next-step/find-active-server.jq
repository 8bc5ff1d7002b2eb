# Reads the triage reports of the servers, and prints the server to ask if no recovery host has to be chosen. That is
# one with an etcd leader, or else one whose Control Plane an unfinished recovery has stopped. After a split brain, the
# restored cluster comes first.
def leads_recovery(states): "\(.cluster)-\(.host)" as $plan
  | any(.recoveries[]; (.folder | sub("-[^-]+-[^-]+$"; "")) == $plan and (.state | IN(states)));

first(
  (map(select(.hosts[.host].etcd == "leader")) | sort_by(leads_recovery("started") | not)[]),
  (.[] | select((.data.state | IN("stopped", "copy", "absent")) and leads_recovery("begun", "restored")))).host
