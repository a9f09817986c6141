-- The type pg_lsn, and what monitoring tools read.
SELECT '16/b374D848'::pg_lsn, pg_lsn('0/0'), 'FFFFFFFF/FFFFFFFF'::pg_lsn::text, pg_lsn_in('1/2'), '{1/0,0/1}'::pg_lsn[];
SELECT '1'::pg_lsn;
SELECT '1/'::pg_lsn;
SELECT '+1/0'::pg_lsn;
SELECT '100000000/0'::pg_lsn;
SELECT '1/0'::pg_lsn - '0/1', pg_wal_lsn_diff('0/0', 'FFFFFFFF/FFFFFFFF'), '0/FFFFFFFF'::pg_lsn + 1, 16.4 + '0/0'::pg_lsn, '1/0'::pg_lsn - 1;
SELECT '0/0'::pg_lsn - 1;
SELECT 'FFFFFFFF/FFFFFFFF'::pg_lsn + 1;
CREATE TABLE seen (at pg_lsn PRIMARY KEY);
INSERT INTO seen VALUES ('A/0'), ('9/FF'), ('10/0');
SELECT at, at > '9/FF' FROM seen ORDER BY at;
SELECT max(at) - min(at) FROM seen;
SELECT attrelid::regclass::text, attname, atttypid FROM pg_attribute WHERE attnum > 0 AND attrelid::regclass::text IN ('pg_stat_database', 'pg_stat_database_conflicts', 'pg_stat_bgwriter', 'pg_stat_archiver', 'pg_stat_progress_vacuum', 'pg_stat_wal_receiver', 'pg_replication_slots') ORDER BY 1, attnum;
SELECT conflicts, xact_commit >= 0 FROM pg_stat_database WHERE datname = current_database() OR datid = 0;
SELECT confl_lock, confl_deadlock FROM pg_stat_database_conflicts WHERE datname = current_database();
SELECT bool_and(pg_stat_bgwriter IS NOT NULL), count(*), max(extract(epoch FROM now() - last_archived_time)) FROM pg_stat_bgwriter, pg_stat_archiver;
SELECT pg_last_wal_receive_lsn() = pg_last_wal_replay_lsn(), greatest(0, extract(epoch FROM now() - pg_last_xact_replay_timestamp()));
SELECT slot_name, pg_current_wal_lsn() - '0/0', coalesce(confirmed_flush_lsn, '0/0') - '0/0', pg_wal_lsn_diff(pg_current_wal_lsn(), restart_lsn) FROM pg_replication_slots;
SELECT CASE pg_is_in_recovery() WHEN 't' THEN pg_last_wal_receive_lsn() ELSE pg_current_wal_lsn() END, pg_wal_lsn_diff(pg_current_wal_lsn(), replay_lsn)::float FROM pg_stat_replication;
SELECT relid::regclass::text, param20 FROM pg_stat_get_progress_info('CLUSTER'::text);
SELECT count(*) FROM pg_ls_waldir() WHERE size < 0;
SELECT count(*) FROM pg_settings WHERE short_desc IS NULL AND vartype = 'bool';
-- differs: each partition has a log of its own
SELECT pg_current_wal_lsn() IS NULL;
