# Turns each effect of a restore plan into a sentence for the operator. No code depends on the wording.
def names: join(", ");
def format_age: if . == null or . < 0 then "unknown" else "\(. / 3600 | floor) h \(. / 60 % 60) min" end;
# Describes where a database node gets its new primary, and whose commits that primary may lack.
def describe_promotion($condition):
  "gets a primary on \(.hosts | join(" or "))\($condition)"
  + if .without == [] then "" else ", without the commits that only \(.without | names) has" end;

def describe_effect:
  if .kind == "already-restored" then "starts from revision \(.revision), already restored from \(.file)"
  elif .kind == "from-own-data" then "is restored from this host's own data, at revision \(.revision)"
  elif .kind == "from-unread-data" then "is restored from this host's own data, whose revision could not be read from the running member"
  elif .kind == "from-doubtful-data" then "may have DAMAGED data on this host. That data is used only if a copy of it passes the checks"
  elif .kind == "from-backup" then "is restored from \(.file), at revision \(.revision). Later changes are lost"
  elif .kind == "from-freshest" then "is restored from \(.file), at revision \(.revision), unless this host's own data proves to be as new"
  elif .kind == "has-newer-data" then "has NEWER data of its own, at revision \(.revision), which is set aside"
  elif .kind == "data-age" then "age of that data: \(.seconds | format_age)"
  elif .kind == "rejoins-later" then "is up. Its API stays down until it rejoins, which is a later step"
  elif .kind == "server-is-lost" then "must stay off. Any change that only its etcd has is lost. Removing it is a later decision"
  elif .kind == "stays-off" then "must stay off for now. Any change that only its etcd has is lost"
  elif .kind == "client-is-lost" then "must stay off. Removing it is a later decision"
  elif .kind == "restarts-in-phase-4" then "needs a restart of its Control Plane, which phase 4 does"
  elif .kind == "restarts-later" then "needs a restart of its Control Plane, which is a later step"
  elif .kind == "are-unknown" then "are not known until etcd is back. No node is dropped"
  elif .kind == "may-be-promoted" then "may get a replica promoted, without the commits that only a lost primary has"
  elif .kind == "keeps-primary" then "keeps its primary on \(.host)"
    + if .restarting == [] then ""
      elif .restarting[0] == .host then ", which restarts, and is down until etcd is back"
      else ". Its replica on \(.restarting[0]) restarts" end
  elif .kind == "is-lost" then "is down with \(.hosts | names). It is not dropped yet"
  elif .kind == "waits" then "is down, and waits for \(.hosts | names)"
  elif .kind == "is-paused" then "is read-only, because its Patroni is paused"
  elif .kind == "is-promoted" then describe_promotion("")
  elif .kind == "is-promoted-if-caught-up" then describe_promotion(" if that replica has caught up")
  elif .kind == "is-promoted-if-running" then "gets a primary if Postgres is running on \(.hosts | names), and is otherwise read-only"
  elif .kind == "is-held" then "is read-only until it can be compared with \(.hosts | names)"
  else error("unknown effect \(.kind)") end;
