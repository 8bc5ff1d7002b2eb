-- Whether the archiver has finished a segment and all earlier ones.
SELECT to_jsonb(NOT EXISTS (
  SELECT FROM pg_ls_archive_statusdir() WHERE name LIKE '%.ready' AND name <= :'segment' || '.ready'))
