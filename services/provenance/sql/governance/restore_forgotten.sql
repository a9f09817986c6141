-- Writes the row $1 of governance.forgotten, given as JSON, again after a rollback.
INSERT INTO governance.forgotten
SELECT * FROM jsonb_populate_record(NULL::governance.forgotten, $1::text::jsonb)
ON CONFLICT (subject) DO UPDATE
SET requested_at = excluded.requested_at, requested_by = excluded.requested_by,
    erasure = excluded.erasure, completed_at = excluded.completed_at
WHERE (forgotten.erasure, forgotten.completed_at) IS DISTINCT FROM (excluded.erasure, excluded.completed_at)
