-- Undoes enforce.sql.
DROP FUNCTION IF EXISTS fs.require_storage() CASCADE;
DROP FUNCTION IF EXISTS mq_core.require_storage() CASCADE;
