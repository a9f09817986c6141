-- The comments on alerts. The manual's tables of columns show this text.

COMMENT ON TABLE provenance.alert IS 'One row per rule that raises alerts.';
COMMENT ON COLUMN provenance.alert.home IS 'Always 0. It keeps the rows in one partition.';
COMMENT ON COLUMN provenance.alert.name IS 'The rule''s name.';
COMMENT ON COLUMN provenance.alert.query IS
    'It reads `events` or `audit`, and returns `at`, `subject` and `amount`.';
COMMENT ON COLUMN provenance.alert.threshold IS
    'The rule fires when a subject''s amounts within the window reach this sum.';
COMMENT ON COLUMN provenance.alert.window_s IS 'The length of the window.';
COMMENT ON COLUMN provenance.alert.enabled IS 'True if workers evaluate the rule.';
COMMENT ON COLUMN provenance.alert.since IS 'Earlier events do not count.';
COMMENT ON COLUMN provenance.alert.fired IS 'How often it has fired.';
COMMENT ON COLUMN provenance.alert.fired_at IS 'When it last fired.';
COMMENT ON COLUMN provenance.alert.error IS 'Its last failure.';
COMMENT ON COLUMN provenance.alert.failed_at IS 'The time of that failure.';

-- Functions.
COMMENT ON FUNCTION provenance.add_alert(text, text, int8, int4, bool) IS
    'Creates a rule, or changes the settings that are not NULL. Returns false if it existed.';
COMMENT ON FUNCTION provenance.remove_alert(text) IS 'Removes a rule.';
COMMENT ON FUNCTION provenance.run_alerts(bool) IS
    'Evaluates the enabled rules over the next batch of events, and publishes their alerts.';
