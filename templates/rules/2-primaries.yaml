title: Can the restored etcd be trusted to name each primary?
file: promotion-rule
function: jq_plan_restore
run: |
  RULE .servers = [.own] + .others | promotion
  | [.reason // if .mayFailOver then "fail-over" else "keep" end]
outcomePattern: 'then "(?!freshest)([\w-]+)"'
outcomes:
  fail-over:
    - Keeps each surviving primary, and promotes a replica that has caught up with a lost one
    - No failover can have been missed, and the operator accepts losing commits that a lost primary never sent
  keep:
    - Keeps each surviving primary, and holds a node whose primary is lost
    - No failover can have been missed, but a lost primary may have commits that it never sent
  partition:
    [
      Holds every node with replicas,
      The absent servers may have had a leader and promoted a replica,
    ]
  leader-seen:
    [Holds every node with replicas, Evidence of a leader overrides what the operator says]
  restarted: [Holds every node with replicas, It may have missed a failover while it was down]
  unread: [Holds every node with replicas, Nothing shows that its data is current]
  backup: [Holds every node with replicas, The backup may be older than a failover]
  requested: [Holds every node with replicas, The operator has asked for that]
usual:
  host: a
  source: local
  options: {}
  clients: []
  own: { id: a, state: running, reportsNoLeader: true, revision: 100, voters: [a, b, c], marks: [] }
  others:
    - { id: b, state: unreachable, marks: [] }
    - { id: c, state: unreachable, marks: [] }
examples:
  Two of three servers are lost, and the local etcd has kept running: {}
  The local etcd has kept running, and the operator rules out a partition:
    { options: { --no-partition: "yes" } }
  The operator rules out a partition, but the other servers were seen with a leader:
    { options: { --no-partition: "yes" }, leaderSeenAt: 100 }
  The operator rules out a partition, but the local etcd has restarted:
    { options: { --no-partition: "yes" }, own: { reportsNoLeader: false } }
  The operator rules out a partition, but the local revision cannot be read:
    { options: { --no-partition: "yes" }, own: { revision: null } }
  The operator rules out a partition, and restores a backup:
    { options: { --no-partition: "yes" }, source: backup }
  Two of four servers are lost, which are too few to elect a leader:
    own: { voters: [a, b, c, d] }
    others:
      - { id: b, state: running, marks: [] }
      - { id: c, state: unreachable, marks: [] }
      - { id: d, state: unreachable, marks: [] }
  The operator gives --hold-promotions: { options: { --hold-promotions: "yes" } }
