SELECT kind, at::text, transaction_id::text, subject, arguments, recorded, unchanged, changed
FROM dbos_replay_period($1::text::timestamptz, $2::text::timestamptz, $3::text)
