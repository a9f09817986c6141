UPDATE dbos_backup.watched
SET backed_up_at = coalesce(to_timestamp($2::int8::float8 / 1000000), backed_up_at), failure = $3
WHERE store = $1
