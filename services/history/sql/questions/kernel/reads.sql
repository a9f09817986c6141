SELECT provenance.require_reads($1::text, coalesce($2::bool, cardinality(provenance.tables_of($1)) > 0),
                                $3::text::timestamptz, $4::text[], $5::text[]::timestamptz[])
