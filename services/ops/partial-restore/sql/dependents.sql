-- The foreign keys and views that DROP TABLE $1 CASCADE removes from other relations.
SELECT format('the foreign key %I of %s', conname, conrelid::regclass)
FROM pg_constraint WHERE confrelid = $1::text::regclass AND conrelid <> confrelid
UNION
SELECT format('the view %s', r.ev_class::regclass)
FROM pg_rewrite r JOIN pg_depend d ON d.objid = r.oid WHERE d.refobjid = $1::text::regclass
