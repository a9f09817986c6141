REFRESH MATERIALIZED VIEW file;
CREATE UNIQUE INDEX ON file (identity);
CREATE INDEX ON file (node);
CREATE INDEX ON accesses (identity, at) WHERE action = 'read';
CREATE INDEX ON accesses (identity, at) WHERE action = 'write';
CREATE INDEX ON accesses (actor, at) WHERE action = 'read';
CREATE INDEX ON accesses (actor, at) WHERE action = 'write';
CREATE INDEX ON events (table_name, at) WHERE kind <> 'read';
CREATE INDEX ON jobs (('job:' || pool::text || '/' || job_id::text));
CREATE INDEX ON attempts (worker_id, finished_at);
CREATE INDEX ON attempts (user_name, finished_at);
VACUUM accesses, attempts, jobs, file;
ANALYZE
