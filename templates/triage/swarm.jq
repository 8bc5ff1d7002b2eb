# Returns the name under which triage.sh saves the output of its check of the orchestrator.
def orchestrator_probe: "swarm";

# Changes a finding's advice if the Swarm has lost quorum but etcd has not. The usual advice is to let phase 1
# force a new Swarm cluster, but phase 1 refuses to run while etcd has quorum.
def with_orchestrator_advice($facts; $verdict):
  if .about != "swarm" or $verdict.state != "kept" then .
  elif $facts.orchestrator_state.can_force_new_cluster then
    .remedy = "start the other managers. If most are lost for good, paste this on one manager only. It restarts "
      + "that host's containers; running managers rejoin within two minutes, and etcd needs no recovery:"
    | .commands = ["docker swarm init --force-new-cluster --advertise-addr \($facts.orchestrator_state.address // $facts.own.address)"]
  elif $facts.orchestrator_state.orphaned then
    .remedy = "start a manager, or run triage.sh on one that is up. If none is left, run docker swarm leave --force "
      + "on every host, which stops its containers, then bash recover.sh on one server: it creates a new Swarm"
  else . end;

# Returns advice for a host whose Control Plane is down. The suggested command shows the Swarm task's error,
# such as a missing image, mount or Swarm node.
def service_advice: "to see why, run on a Swarm manager: docker service ps --no-trunc \(.service)";
