-- The columns that a + adds to the list of relations.
       , pg_catalog.pg_size_pretty(pg_catalog.pg_table_size(c.oid)) AS "Size",
       coalesce(pg_catalog.obj_description(c.oid, 'pg_class'), '') AS "Description"
