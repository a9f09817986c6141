SELECT depth::text, source, kind, target, at::text
FROM provenance.leak($1::text, $5::text, $3::text::interval, $2::text::timestamptz, $4::int4) e ORDER BY e.depth
