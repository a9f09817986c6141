-- The views are in os, and what they call is in dbos_os. docs/reference/os.md describes the views.
CREATE SCHEMA IF NOT EXISTS os;
CREATE SCHEMA IF NOT EXISTS dbos_os;
