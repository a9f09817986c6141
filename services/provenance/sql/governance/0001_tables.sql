-- Purposes, opt-outs and erasures. The kernel reads opt_out and calls require_purpose by these names.

CREATE SCHEMA IF NOT EXISTS governance;
GRANT USAGE ON SCHEMA governance TO PUBLIC;

CREATE TABLE IF NOT EXISTS governance.purpose (
    name text PRIMARY KEY CONSTRAINT name_is_a_lower_case_word CHECK (name ~ '^[a-z0-9_-]{1,63}$')
);
GRANT SELECT ON governance.purpose TO PUBLIC;

CREATE TABLE IF NOT EXISTS governance.opt_out (
    subject text,
    purpose text REFERENCES governance.purpose,
    since timestamptz NOT NULL DEFAULT now(),
    PRIMARY KEY (subject, purpose)
);

CREATE TABLE IF NOT EXISTS governance.forgotten (
    subject text PRIMARY KEY,
    requested_at timestamptz NOT NULL DEFAULT now(),
    requested_by text NOT NULL DEFAULT session_user,
    -- What a restore needs to repeat the erasure. NULL until the live rows are erased.
    erasure jsonb,
    completed_at timestamptz
);

-- Nobody has opted out of a misspelt purpose, so it would show all values.
CREATE OR REPLACE FUNCTION governance.require_purpose(p_name text) RETURNS bool
LANGUAGE plpgsql STABLE AS $$
BEGIN
    IF NOT EXISTS (SELECT 1 FROM governance.purpose WHERE name = p_name) THEN
        RAISE EXCEPTION 'unknown purpose "%"', p_name USING ERRCODE = '22023',
            HINT = 'governance.purpose lists the purposes, and `dbos governance purpose NAME` adds one';
    END IF;
    RETURN true;
END $$;
