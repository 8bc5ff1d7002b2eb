-- Returns the current time, or the timestamp of this node's last commit if that is later. Commit timestamps can be
-- ahead of the system clock.
SELECT to_jsonb(extract(epoch FROM greatest(now(), timestamp))::text) AS commit_clock FROM pg_last_committed_xact()
