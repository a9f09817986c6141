-- Settings that only tune PostgreSQL.
SET deadlock_timeout = '2s'; SHOW deadlock_timeout;
SET deadlock_timeout = 0;
SET jit_above_cost = -1; SHOW jit_above_cost;
SET enable_memoize = off; SHOW enable_memoize;
SET parallel_setup_cost = 0.5; SHOW parallel_setup_cost;
SET parallel_setup_cost = -1;
SET log_statement = 'ALL'; SHOW log_statement;
SET log_statement = 'some';
SET log_min_duration_statement = -1; SHOW log_min_duration_statement;
SET effective_cache_size = '1GB'; SHOW effective_cache_size;
SET min_parallel_table_scan_size = 3; SHOW min_parallel_table_scan_size;
SELECT name, setting, unit, vartype FROM pg_settings WHERE name IN ('effective_cache_size', 'geqo_seed', 'join_collapse_limit') ORDER BY 1;
RESET ALL; SHOW deadlock_timeout;

-- The modes of a transaction.
BEGIN ISOLATION LEVEL READ UNCOMMITTED, DEFERRABLE; SHOW transaction_isolation; SHOW transaction_deferrable;
SELECT current_setting('transaction_isolation'), current_setting('transaction_deferrable');
COMMIT AND CHAIN; SHOW transaction_isolation; SHOW transaction_deferrable;
SET TRANSACTION NOT DEFERRABLE; SHOW transaction_deferrable;
SET transaction_deferrable = on; SHOW transaction_deferrable;
COMMIT;
SHOW transaction_deferrable;
SELECT current_setting('transaction_deferrable');
SET SESSION CHARACTERISTICS AS TRANSACTION ISOLATION LEVEL READ UNCOMMITTED, DEFERRABLE;
SHOW default_transaction_isolation; SHOW default_transaction_deferrable;
BEGIN; SHOW transaction_isolation; SHOW transaction_deferrable; COMMIT;
BEGIN NOT DEFERRABLE; SHOW transaction_deferrable; COMMIT;
RESET ALL;

CREATE ROLE visitor;
BEGIN; SET LOCAL SESSION AUTHORIZATION visitor; SELECT session_user, current_user; COMMIT;
SELECT session_user = 'visitor';
SET SESSION SESSION AUTHORIZATION 'visitor'; SELECT session_user;
BEGIN; SET LOCAL SESSION AUTHORIZATION DEFAULT; SELECT session_user = 'visitor'; COMMIT;
SELECT session_user;
RESET SESSION AUTHORIZATION;

-- The size of a database needs the right to connect to it.
CREATE DATABASE closed;
REVOKE CONNECT ON DATABASE closed FROM PUBLIC;
SET ROLE visitor;
SELECT pg_database_size('closed');
SELECT pg_database_size(oid) FROM pg_database WHERE datname = 'closed';
SELECT pg_database_size(current_database()) >= 0;
RESET ROLE;
GRANT CONNECT ON DATABASE closed TO visitor;
SET ROLE visitor; SELECT pg_database_size('closed') >= 0; RESET ROLE;
