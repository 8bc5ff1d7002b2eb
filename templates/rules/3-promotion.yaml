title: Which instance of a held node is promoted? Its primary was `a`, and its replica is `b`
file: decide-hold
function: jq_decide_hold
run: |
  . as {$named, $destroyed, $node, $instances, $answers}
  | def input: $node + {instances: [$instances | to_entries[] | {id: .key, host: .key} + .value]};
    def inputs: $answers;
  RULE | [.outcome + if .outcome == "promote" and .left_out + .outdated != [] then " without" else "" end, .winner.id]
outcomePattern: 'outcome\("([\w-]+)"'
outcomes:
  promote: ["Promotes `%s`", It has all commits of the other instance]
  promote without:
    - Promotes `%s`, without any commits that only the other has
    - The operator has accepted that loss, by giving up the host, choosing the instance or ruling out a partition
  absent: [Waits for the absent instance, It may have acknowledged commits that the other lacks]
  starting: [Waits for the starting instance, It will soon say which commits it has]
  replaying: [Waits for the end of the replay, The instance may have more commits than it reports]
  unanswered:
    [Waits for the chosen instance, Promoting another is not what the operator has asked for]
  diverged: [Asks the operator to choose, Either choice leaves acknowledged commits out]
  two-clusters: [Refuses, The other cluster may have a primary too]
  paused: [Refuses, Somebody has paused Patroni on purpose]
  elsewhere: [Sends the operator to another host, Only that host can compare the instances]
  lost: [Promotes nothing, No instance is left]
usual:
  named: ""
  destroyed: ""
  node: { database: app, fenced: [], timeline: 1, position: 100 }
  instances: { a: {}, b: { is_registered: true } }
  answers: { b: { state: { timeline: 1, position: 100 } } }
examples:
  "`a` is down, and is expected back": {}
  "`a` is destroyed": { destroyed: a }
  "`a` is down, and the operator gives --promote b": { named: b }
  "`a` is fenced without a partition, and `b` has all the WAL that `a` had reported":
    { node: { fenced: [a] } }
  "`a` is fenced without a partition, but `b` lags": { node: { fenced: [a], position: 200 } }
  "`a` is fenced without a partition, but `b` is on an older timeline":
    { node: { fenced: [a], timeline: 2 } }
  "`a` is fenced without a partition, but `b` was not among its synchronous standbys":
    { node: { fenced: [a], synchronous: [a] } }
  Both run, and `a` has all commits of `b`:
    answers: { a: { state: { timeline: 1, position: 200 }, "contains:b": true } }
  Both run, and `b` has all commits of `a`, which has more WAL:
    answers: { a: { state: { timeline: 1, position: 200 } }, b: { "contains:a": true } }
  Both run, and each has commits that the other lacks:
    answers: { a: { state: { timeline: 2, position: 200 } } }
  Each has commits that the other lacks, and the operator gives --promote b:
    { named: b, answers: { a: { state: { timeline: 2, position: 200 } } } }
  "`a` is starting": { instances: { a: { is_registered: true } } }
  "`a` is still replaying its WAL":
    instances: { a: { is_registered: true } }
    answers: { a: { state: { is_replaying: true } } }
  The operator gives --promote a, which does not answer: { named: a }
  "`a` is starting, and this host cannot query it":
    { instances: { a: { is_registered: true } }, answers: { is_out_of_reach: true } }
  "`a` is destroyed, but a server still runs the old cluster":
    { destroyed: a, answers: { old_cluster: { serving: c } } }
  "`a` is destroyed, and Patroni is paused": { destroyed: a, node: { is_paused: true } }
  Both are destroyed:
    {
      destroyed: "a,b",
      instances: { b: { is_registered: false } },
      answers: { b: { state: null } },
    }
