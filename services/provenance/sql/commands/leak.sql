SELECT depth::text, source, kind, target, at::text
FROM provenance.leak(provenance.with_partial($1::text, $3::bool), $6::text, $4::text::interval, $2::text::timestamptz,
                     $5::int4) e
ORDER BY e.depth
