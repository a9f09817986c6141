-- The audit rows after alert_state.audit_at that the rules have seen. A row has the time of its
-- transaction's start, so rows do not commit in the order of their times.
CREATE TABLE IF NOT EXISTS provenance.alert_audited (
    home  int4 NOT NULL,
    at    timestamptz NOT NULL,
    id    int8 NOT NULL,
    PRIMARY KEY (home, at, id)
);

DROP FUNCTION IF EXISTS provenance.alert_audit_end(timestamptz);
