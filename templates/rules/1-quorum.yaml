title: Is quorum lost?
file: quorum-rule
function: jq_assess_server_probes
run: RULE [.servers | to_entries[] | {id:.key} + .value] | [assess_quorum.verdict]
outcomePattern: 'verdict: "([\w-]+)"'
outcomes:
  lost: [Restores, The old cluster cannot elect a leader any more]
  kept: [Refuses, A restore would create a second cluster beside the one that is running]
  inconclusive: [Refuses, That server may have a leader]
  unknown-voter: [Refuses, "Nobody has probed that member, and it may be part of a majority"]
  electable: [Refuses, "Starting the stopped members brings quorum back, and loses nothing"]
usual:
  servers:
    a: { state: running, voters: [a, b, c] }
    b: { state: unreachable }
    c: { state: unreachable }
examples:
  One of three servers runs, and the others do not answer: {}
  Two of five servers run:
    servers:
      a: { voters: [a, b, c, d, e] }
      b: { state: running }
      d: { state: unreachable }
      e: { state: unreachable }
  Another server reports a leader: { servers: { b: { state: serving } } }
  Another server answers, but its state cannot be read: { servers: { b: { state: unknown } } }
  etcd lists a voting member that is not in the inventory:
    { servers: { a: { voters: [a, b, c, d] } } }
  A second server of three runs, and this host's member is only stopped, with intact data:
    { servers: { a: { state: startable }, b: { state: running } } }
  Two of five servers run, but one of them knows of only three members:
    servers:
      a: { voters: [a, b, c, d, e] }
      b: { state: running, voters: [a, b, c] }
      d: { state: unreachable }
      e: { state: unreachable }
