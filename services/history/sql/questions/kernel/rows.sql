SELECT key::text, content::text FROM provenance.live_rows($1::text, $2::text::jsonb)
