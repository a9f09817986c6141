-- The comments on purposes and erasures. The manual's tables of columns show this text.

COMMENT ON SCHEMA governance IS 'The purposes of personal data, opt-outs and erasures.';

COMMENT ON TABLE governance.purpose IS 'One row per purpose for which personal data may be read.';
COMMENT ON COLUMN governance.purpose.name IS 'The purpose, in lower case.';

COMMENT ON TABLE governance.opt_out IS 'One row per subject and purpose that it has opted out of.';
COMMENT ON COLUMN governance.opt_out.subject IS
    'The person, as in the subject column of a marked table.';
COMMENT ON COLUMN governance.opt_out.purpose IS 'The purpose.';
COMMENT ON COLUMN governance.opt_out.since IS 'When the subject opted out.';

COMMENT ON TABLE governance.forgotten IS 'One row per subject that `dbos forget` has erased.';
COMMENT ON COLUMN governance.forgotten.subject IS 'The person.';
COMMENT ON COLUMN governance.forgotten.requested_at IS 'When the erasure was requested.';
COMMENT ON COLUMN governance.forgotten.requested_by IS 'The user who requested it.';
COMMENT ON COLUMN governance.forgotten.erasure IS
    'What a restore needs to repeat it. It is NULL until the live rows are erased.';
COMMENT ON COLUMN governance.forgotten.completed_at IS 'NULL until the erasure is complete.';
