-- The time by the clock of this node's commits, which may be ahead of its wall clock.
SELECT to_jsonb(extract(epoch FROM greatest(now(), timestamp))::text) AS commit_clock FROM pg_last_committed_xact()
