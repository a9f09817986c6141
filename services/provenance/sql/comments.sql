-- The comments on the questions about provenance. The manual's tables of columns show this text.

COMMENT ON SCHEMA provenance IS
    'Questions about the events in `dbos.provenance_events`, and alerts on them.';

COMMENT ON VIEW provenance.accesses IS
    'One row per access of an actor to an object, from the retained events.';
COMMENT ON COLUMN provenance.accesses.at IS 'When it happened.';
COMMENT ON COLUMN provenance.accesses.transaction_id IS
    'Its transaction, as in `dbos.provenance_events`.';
COMMENT ON COLUMN provenance.accesses.actor IS
    'The job, else the workflow, else the mount, else the user.';
COMMENT ON COLUMN provenance.accesses.action IS
    '`read`, `write`, `delete`, `rename`, `scan`, `submit` or `cancel`.';
COMMENT ON COLUMN provenance.accesses.object IS 'The file, message, row or job.';
COMMENT ON COLUMN provenance.accesses.block IS 'The block of a file, or NULL.';
COMMENT ON COLUMN provenance.accesses.container IS 'The table or queue that holds the object.';
COMMENT ON COLUMN provenance.accesses.identity IS
    'A name that stays the same when a file is renamed, or a subscription copies a message.';
COMMENT ON COLUMN provenance.accesses.user_name IS 'The user who logged in.';
COMMENT ON COLUMN provenance.accesses.procedure_name IS 'The outermost stored function.';
COMMENT ON COLUMN provenance.accesses.workflow IS 'The connection''s setting `dbos.workflow`.';
COMMENT ON COLUMN provenance.accesses.mount IS 'Its setting `dbos.mount`.';

COMMENT ON VIEW provenance.writers IS
    'One row per row, message or block that was written, with its first and last writer.';
COMMENT ON COLUMN provenance.writers.object IS 'The file, message or row.';
COMMENT ON COLUMN provenance.writers.block IS
    'The block of a file. It is NULL for a creation, a truncation or a deletion.';
COMMENT ON COLUMN provenance.writers.writes IS 'The number of writes and deletions.';
COMMENT ON COLUMN provenance.writers.first_writer IS 'The actor of the first one.';
COMMENT ON COLUMN provenance.writers.first_at IS 'Its time.';
COMMENT ON COLUMN provenance.writers.last_writer IS 'The actor of the last one.';
COMMENT ON COLUMN provenance.writers.last_at IS 'Its time.';

COMMENT ON TABLE provenance.data_right IS
    'One row per right to use data. An administrator fills it for `provenance.check_rights`.';
COMMENT ON COLUMN provenance.data_right.holder IS 'Who may use the data.';
COMMENT ON COLUMN provenance.data_right.object IS
    'A file, message or row, or all of a `table:NAME` or `queue:NAME`.';

-- A user may have replaced this view by a table.
DO $$
BEGIN
    IF (SELECT relkind FROM pg_class WHERE oid = 'provenance.score'::regclass) = 'v' THEN
        COMMENT ON VIEW provenance.score IS
            'One row per object, with its score for `provenance.ranking`. Replace the view to define the score.';
        COMMENT ON COLUMN provenance.score.object IS 'The file, message or row.';
        COMMENT ON COLUMN provenance.score.score IS
            'By default, it compares the last hour''s reads with those of a usual hour.';
    END IF;
END
$$;

-- Functions.
COMMENT ON FUNCTION provenance.accesses_between(timestamptz, timestamptz) IS
    'Returns the rows of `provenance.accesses` for a period.';
COMMENT ON FUNCTION provenance.who(text, timestamptz) IS
    'Lists the actors that used an object, or the objects that an actor used.';
COMMENT ON FUNCTION provenance.most_changed(timestamptz, timestamptz, int4) IS
    'Lists the objects that the most transactions changed in a period.';
COMMENT ON FUNCTION provenance.conversations(timestamptz, timestamptz) IS
    'Lists who received messages from whom in a period.';
COMMENT ON FUNCTION provenance.fell_silent(timestamptz, timestamptz) IS
    'Lists the pairs that talked before a time, and in neither direction from then on.';
COMMENT ON FUNCTION provenance.placements(timestamptz, timestamptz) IS
    'Lists whose tasks ran on which machine in a period.';
COMMENT ON FUNCTION provenance.reachable(text, timestamptz, int4) IS
    'Lists what a suspect `host:NAME` or `user:NAME` can have reached.';
COMMENT ON FUNCTION provenance.downstream(text, interval, timestamptz, int4) IS
    'Returns the edges on which the data of an object or actor may have flowed on.';
COMMENT ON FUNCTION provenance.upstream(text, interval, timestamptz, int4) IS
    'Returns the edges on which data may have reached an object or actor.';
COMMENT ON FUNCTION provenance.leak(text, text, interval, timestamptz, int4) IS
    'Returns a shortest path on which data of one object could have reached another, or no row.';
COMMENT ON FUNCTION provenance.table_as_of(text, timestamptz, jsonb) IS
    'Returns a captured table''s rows at a moment, from its events.';
COMMENT ON FUNCTION provenance.file_as_of(text, text, timestamptz) IS
    'Returns the content of a file of up to 16 MiB at a moment, from its events.';
COMMENT ON FUNCTION provenance.changes(text, timestamptz) IS
    'Lists the changes of a table, row, file or message after a time, in order.';
COMMENT ON FUNCTION provenance.ranking(int4) IS
    'Lists the objects with the highest values in `provenance.score`.';
COMMENT ON FUNCTION provenance.check_rights(text, text, interval, timestamptz, int4) IS
    'Lists an object''s ancestors, and whether `provenance.data_right` lets a holder use each.';
COMMENT ON FUNCTION provenance.finished(text, date) IS
    'True if a job of this name succeeded on a day of the session''s time zone.';
COMMENT ON FUNCTION provenance.made_by(text, timestamptz) IS
    'Lists the jobs and workflows that made an object, and those that made their inputs.';
