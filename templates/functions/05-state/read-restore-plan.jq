# Converts a restore plan into lines for bash. Line 1 is the plan without its checksum, so that the caller
# can recompute the checksum. Each further line is NAME VALUE, for a field that the phases use.
[inputs] | select(length == 1)[0]
| del(.checksum), ({checksum, format, steps, fence, survivors} + .promotion + .facts.options
  + (.facts | {recoveryHost: .host, bundle, recovery, boot, uptime, addresses, fileRevision: .data.fileRevision})
  + {decisions: [.facts.decisions | to_entries[] | "\(.key)=\(.value)"]}
  + (.facts.backup | {backupFile: .file, backupRevision: .revision, backupMember: .member})
  + (.facts.orchestrator | del(.settings))
  + (.facts.servers | map({"server:\(.id)": [.state, .revision // "unknown"]}) | add)
  | to_entries[] | select(.value) | "\(.key) \([.value] | flatten | map(tostring) | join(" "))")
