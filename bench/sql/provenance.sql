-- The level of capture on each of the tables $1, and its omitted columns as a literal.
SELECT t.name, coalesce(p.level, 'off'),
       (SELECT quote_literal(string_agg(quote_ident(o.name), ',')) FROM unnest(p.omitted) o (name))
FROM unnest($1::text[]) t (name)
LEFT JOIN dbos.provenance_tables p ON p.table_oid = to_regclass(t.name)::oid
