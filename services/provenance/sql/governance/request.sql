-- Records the request to forget $1, and returns the statement that erases its live rows.
INSERT INTO governance.forgotten (subject) VALUES ($1)
ON CONFLICT (subject) DO UPDATE SET completed_at = NULL
RETURNING format('ERASE SUBJECT %L', subject)
