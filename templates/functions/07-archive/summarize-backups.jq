# Prints the revision, creation time and path of each backup. An input line has three fields, separated by tabs:
# the backup's summary as JSON, the modification time of a bare snapshot, and the path.
capture("^(?<json>[^\t]*)\t(?<modified>[^\t]*)\t(?<path>.*)")
| [.json | fromjson? | objects][0] as $summary
| "\($summary.revision // "unknown")\t\($summary.created // (.modified | select(. != "")) // "unknown")\t\(.path)"
