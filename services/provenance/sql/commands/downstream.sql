SELECT depth::text, source, kind, target, at::text
FROM provenance.downstream(provenance.with_partial($1::text, $3::bool), $4::text::interval, $2::text::timestamptz,
                         $5::int4) e
ORDER BY e.depth, e.at, 2, 4
