-- Records the directory $1. It replaces another one only if $2.
INSERT INTO history.archive AS a VALUES (0, $1::text)
ON CONFLICT (id) DO UPDATE SET directory = CASE WHEN $2::bool THEN $1::text ELSE a.directory END
RETURNING directory
