-- Starts comparing the nodes' rows. Finds out which commits each node has missed, and which tables those
-- commits changed. An unfinished comparison is resumed instead, if it had the same input and made progress
-- within the last day. A comparison keeps its state in these tables, in the database `postgres`:
--   scans        each table to compare, with its progress and any error from its repair
--   candidates   the keys whose rows seemed to differ
--   evidence     what the missed commits have done: see read-wal.sql
--   approvals    the row changes that the operator has approved for one run of the script: see offer-choices.sql
--   changes      the planned row changes. Each one's `subject` says which of the operator's choices it belongs to
--   inserts      the rows that a repair has inserted, each with its transaction
-- Writes: CREATE SCHEMA plan_comparison, which is dropped when the comparison ends
-- Summarizes the comparison's input as text. An unfinished comparison is resumed only if this text is the same.
CREATE TEMP VIEW subject AS
SELECT ROW('layout 6', losses, checked, tables, is_total,
  ARRAY(SELECT ROW(node, copy_of, replayed IS NULL) FROM pg_temp.nodes))::text AS subject
FROM request;

-- Creates the empty tables in which a comparison keeps its progress.
CREATE FUNCTION pg_temp.create_comparison_tables() RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  DROP SCHEMA IF EXISTS plan_comparison CASCADE;
  CREATE SCHEMA plan_comparison;
  SET LOCAL search_path = plan_comparison;
  CREATE UNLOGGED TABLE state AS SELECT subject, now() AS advanced_at, NULL::timestamptz AS read_at, (
    SELECT jsonb_object_agg(node, at) FROM nodes, pg_temp.query(node, 'SELECT now()') AS (at timestamptz)) AS started
  FROM subject;
  CREATE UNLOGGED TABLE losses (node text, origin text, origin_id oid, after timestamptz, before timestamptz);
  CREATE UNLOGGED TABLE evidence (node text, origin text, kind text, name text COLLATE "C", detail text,
    at timestamptz);
  CREATE UNLOGGED TABLE scans (name text COLLATE "C" PRIMARY KEY, bound text, rows bigint DEFAULT 0,
    step int DEFAULT 50000, is_done boolean DEFAULT false, failures int DEFAULT 0, error text,
    rejections int DEFAULT 0, rejection text);
  CREATE UNLOGGED TABLE candidates (name text COLLATE "C", key text COLLATE "C", PRIMARY KEY (name, key));
  CREATE UNLOGGED TABLE changes (node text, name text COLLATE "C", key text, old_row jsonb, new_row jsonb,
    copies bigint, xid bigint, reason text, source text, subject text COLLATE "C" DEFAULT 'the proposal');
  CREATE UNLOGGED TABLE approvals (run text, id text, subject text COLLATE "C", answer text, node text,
    name text COLLATE "C", source text, kind text, key text COLLATE "C", xid bigint, copies bigint);
  CREATE UNLOGGED TABLE inserts (node text, name text COLLATE "C", key text COLLATE "C", xid bigint);
  SET LOCAL search_path = pg_catalog, pg_temp;
END $$;

-- Reads the WAL of the node `holder`, to find out what some of its commits have changed.
--   call        an SQL function call that chooses the commits, by filling that node's table `commits`
--   origin_id   the origin from which the node received the commits, or 0 if it made them itself
CREATE FUNCTION pg_temp.examine_wal(holder text, origin_id oid, call text)
RETURNS TABLE (kind text, name text, detail text, at timestamptz) LANGUAGE sql AS $$
  SELECT pg_temp.execute(holder, 'TRUNCATE commits, records');
  SELECT 'doubt', NULL, 'are too far back to be found', now()
  FROM pg_temp.query(holder, 'SELECT ' || call) AS (is_complete boolean) WHERE NOT is_complete
  UNION ALL SELECT * FROM pg_temp.query(holder, format('SELECT * FROM pg_temp.examine_commits(%s)', origin_id))
    AS (kind text, name text, detail text, at timestamptz) $$;

CREATE FUNCTION pg_temp.is_logging_discards(node text) RETURNS boolean LANGUAGE sql AS $$
  SELECT logging IS DISTINCT FROM 'none'
  FROM pg_temp.query(node, $sql$ SELECT current_setting('spock.exception_logging', true) $sql$) AS (logging text) $$;

-- Finds out from the WAL which tables the missed or repeated commits have changed.
CREATE FUNCTION pg_temp.examine_missed_commits() RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  INSERT INTO plan_comparison.losses
  SELECT loss.node, origin, origin_id, to_timestamp(after),
    to_timestamp(coalesce(before, max(reached) OVER (PARTITION BY origin)))
  FROM request, jsonb_to_recordset(losses)
    AS loss (node text, origin text, origin_id oid, after float8, before float8, reached float8);
  DELETE FROM plan_comparison.losses WHERE after >= before OR node NOT IN (SELECT node FROM nodes);

  INSERT INTO plan_comparison.evidence
  SELECT DISTINCT loss.node, origin, found.*
  FROM plan_comparison.losses AS loss JOIN nodes AS holder ON holder.node <> loss.node AND origin_id IS NOT NULL,
    CAST(CASE origin_id WHEN holder.id THEN 0 ELSE origin_id END AS oid) AS local_id,
    pg_temp.examine_wal(holder.node, local_id,
      format('pg_temp.find_commits(%s, %L, %L)', local_id, after, before)) AS found;
  INSERT INTO plan_comparison.evidence
  SELECT node, origin, 'doubt', NULL, 'came from a node that has been removed' FROM plan_comparison.losses WHERE origin_id IS NULL
  UNION SELECT loss.node, origin, 'doubt', NULL, format('may have made %s discard other transactions, which that node does not log', other.node)
  FROM plan_comparison.losses AS loss, nodes AS other WHERE NOT pg_temp.is_logging_discards(other.node);

  -- If a node may have applied commits twice, its rows may differ. So compare the tables of those commits.
  INSERT INTO plan_comparison.evidence (node, kind, name)
  SELECT DISTINCT node, CASE kind WHEN 'doubt' THEN 'anything' ELSE 'replayed' END, name
  FROM nodes, pg_temp.examine_wal(node, 0, format('pg_temp.find_repeated_commits(%L, %L)', replayed->>0, replayed->>1))
  WHERE replayed <> '[]' AND kind <> 'ddl'
  UNION SELECT node, 'anything', NULL FROM nodes WHERE replayed = '[]';
  ANALYZE plan_comparison.evidence;
END $$;

DO $$ BEGIN
  IF to_regclass('plan_comparison.state') IS NOT NULL THEN
    PERFORM FROM plan_comparison.state JOIN subject USING (subject) WHERE advanced_at > now() - interval '1 day';
    IF FOUND THEN RETURN; END IF;
  END IF;
  PERFORM pg_temp.create_comparison_tables();
  PERFORM pg_temp.examine_missed_commits();
END $$;
