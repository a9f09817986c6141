SELECT to_jsonb(replayed_call)::text FROM dbos_replay($1::text::int8) replayed_call
