# Prints the settings of the Swarm, such as its ports and address pool. The inputs are "docker info" and the
# local docker-state.json, because each can be incomplete. "docker info" has the cluster-wide settings only on
# a manager with a leader. docker-state.json has some of them only on the node that created the Swarm.

# Splits ADDRESS:PORT into an object.
def endpoint: strings | capture("^\\[?(?<address>.*?)\\]?:(?<port>[0-9]+)$") | .port |= tonumber;

input.Swarm as $swarm | (first(inputs) // {}) as $node | $swarm.Cluster as $cluster
| ([$swarm.RemoteManagers[]?] | sort_by(.NodeID != $swarm.NodeID)[0].Addr | endpoint // {}) as $manager
| ($node.ListenAddr | endpoint // {}) as $listen
| {
  managerPort: $manager.port,
  listenAddress: $listen.address,
  listenPort: $listen.port,
  advertiseAddress: $swarm.NodeAddr,
  dataPathAddress: $node.DataPathAddr,
  dataPathPort: ($cluster.DataPathPort // $node.DataPathPort),
  addressPools: ($cluster.DefaultAddrPool // $node.DefaultAddressPool),
  subnetSize: ($cluster.SubnetSize // $node.SubnetSize),
  taskHistoryLimit: $cluster.Spec.Orchestration.TaskHistoryRetentionLimit,
  heartbeat: $cluster.Spec.Dispatcher.HeartbeatPeriod,
  certificateExpiry: $cluster.Spec.CAConfig.NodeCertExpiry,
  snapshotInterval: $cluster.Spec.Raft.SnapshotInterval,
  maxSnapshots: $cluster.Spec.Raft.KeepOldSnapshots,
  notKept: (($cluster.Spec | values | [(select(.EncryptionConfig.AutoLockManagers) | "autolock"),
    (.CAConfig.ExternalCAs[0] | values | "external CA"), (.TaskDefaults.LogDriver | values | "default log driver")]) // null)
}
| del(.dataPathPort, .subnetSize | select(. == 0)) | del(.[] | select(. == null or . == ""))
