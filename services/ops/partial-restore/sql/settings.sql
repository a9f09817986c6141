-- Overrides the defaults of the role and the database. A purpose would hide personal values.
SET dbos.purpose = '';
SET search_path = '';
SET statement_timeout = '24h';
SET lock_timeout = '60s';
SET idle_in_transaction_session_timeout = 0;
SET default_transaction_isolation = 'read committed';
SET default_transaction_read_only = off;
SET client_min_messages = error;
SET check_function_bodies = off;
SET standard_conforming_strings = on;
SET datestyle = ISO;
SET intervalstyle = postgres;
SET extra_float_digits = 3;
-- A stored value may break the type modifier of its column. The copy must neither refuse nor round it.
SET dbos.verbatim = on;
