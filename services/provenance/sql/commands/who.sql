SELECT actor, user_name, action, object, transactions::text, first_at::text, last_at::text
FROM provenance.who(provenance.with_partial($1::text, $3::bool), $2::text::timestamptz) w ORDER BY w.first_at, 1, 3, 4
