SELECT actor, user_name, action, object, transactions::text, first_at::text, last_at::text
FROM provenance.who($1::text, $2::text::timestamptz) w ORDER BY w.first_at, 1, 3, 4
