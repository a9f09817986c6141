SELECT arrow_cast(host, 'Utf8View') AS host, user_name, started_at, coalesce(finished_at, $now) AS finished_at FROM runs
