SELECT t.name, to_regclass(t.name)::oid::int8, provenance.obstacle(t.name, $2::text::timestamptz)
FROM provenance.table_name($1::text) t (name)
