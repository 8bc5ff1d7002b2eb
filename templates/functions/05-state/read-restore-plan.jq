# Reads a restore plan. First prints the plan without its checksum field, so that the caller can verify the
# checksum. Then prints a line NAME VALUE for each field that the phases use.
[inputs] | select(length == 1)[0]
| del(.checksum), ({checksum, format, steps, fence, survivors} + .promotion + .facts.options
  + (.facts | {recoveryHost: .host, bundle, recovery, boot, uptime, addresses, fileRevision: .data.fileRevision})
  + {decisions: [.facts.decisions | to_entries[] | "\(.key)=\(.value)"]}
  + (.facts.backup | {backupFile: .file, backupRevision: .revision, backupMember: .member})
  + (.facts.orchestrator | del(.settings))
  + (.facts.servers | map({"server:\(.id)": [.state, .revision // "unknown"]}) | add)
  | to_entries[] | select(.value) | "\(.key) \([.value] | flatten | map(tostring) | join(" "))")
