-- The events that wait for the rules, and those that expired before the rules saw them.
SELECT (SELECT coalesce(sum(unseen), 0)::int8 FROM provenance.alert_backlog()), missed
FROM provenance.alert_state WHERE home = 0
