SELECT row_to_json(r)::text
FROM (SELECT name, 'alerts.' || name AS topic, enabled, threshold, window_s, fired, fired_at, failed_at, error, query
      FROM provenance.alert WHERE home = 0 ORDER BY name) r
