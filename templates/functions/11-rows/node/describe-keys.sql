-- The WAL identifies a deleted row only by the on-disk bytes of its key. These functions extract those bytes from a WAL
-- record and from a live row, so that the two can be matched. They call the library of pageinspect without creating the
-- extension, and run no function of the key's data type.
-- Writes: temporary functions
CREATE FUNCTION pg_temp.read_page(text, bigint) RETURNS bytea STRICT LANGUAGE c AS 'pageinspect', 'get_raw_page_1_9';
CREATE FUNCTION pg_temp.list_items(bytea, OUT lp smallint, OUT lp_off smallint, OUT lp_flags smallint,
  OUT lp_len smallint, OUT t_xmin xid, OUT t_xmax xid, OUT t_field3 int, OUT t_ctid tid, OUT t_infomask2 int,
  OUT t_infomask int, OUT t_hoff smallint, OUT t_bits text, OUT t_oid oid, OUT t_data bytea)
RETURNS SETOF record STRICT LANGUAGE c AS 'pageinspect', 'heap_page_items';
CREATE FUNCTION pg_temp.split_tuple(oid, bytea, int, int, text) RETURNS bytea[]
LANGUAGE c AS 'pageinspect', 'tuple_data_split';

-- Returns the on-disk bytes of a tuple's key columns, in hexadecimal.
CREATE FUNCTION pg_temp.encode_key_bytes(t tables, data bytea, infomask int, infomask2 int, bits text) RETURNS text
LANGUAGE sql RETURN (
  SELECT string_agg(encode(attributes[number], 'hex'), ' ' ORDER BY place)
  FROM pg_temp.split_tuple(t.id, data, infomask, infomask2, bits) AS attributes,
    unnest(t.key_numbers) WITH ORDINALITY AS key (number, place));

-- Takes a tuple as a WAL record stores it, and returns the on-disk bytes of its key. The WAL keeps only the
-- last 5 bytes of the 23-byte tuple header. The null bitmap and the data follow those 5 bytes.
CREATE FUNCTION pg_temp.encode_wal_key(t tables, tuple bytea) RETURNS text LANGUAGE sql RETURN (
  SELECT pg_temp.encode_key_bytes(t, substr(tuple, 6 + get_byte(tuple, 4) - 23), infomask, infomask2, (
    SELECT string_agg(get_bit(tuple, 40 + bit)::text, '' ORDER BY bit)
    FROM generate_series(0, ((infomask2 & 2047) + 7) / 8 * 8 - 1) AS bit WHERE infomask & 1 = 1))
  FROM CAST(get_byte(tuple, 0) + 256 * get_byte(tuple, 1) AS int) AS infomask2,
    CAST(get_byte(tuple, 2) + 256 * get_byte(tuple, 3) AS int) AS infomask);

-- Returns the on-disk bytes of a live row's key. The caller must hold a snapshot that sees the row, so that VACUUM
-- cannot remove it.
CREATE FUNCTION pg_temp.encode_live_row_key(t tables, tid tid) RETURNS text LANGUAGE sql RETURN (
  SELECT pg_temp.encode_key_bytes(t, t_data, t_infomask, t_infomask2, t_bits)
  FROM CAST(tid::text AS point) AS place, pg_temp.list_items(pg_temp.read_page(t.name, place[0]::bigint))
  WHERE lp = place[1]);
