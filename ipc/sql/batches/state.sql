-- Whether `message` is a view, whether message_batch is the service's table, and whether a layout was chosen.
SELECT EXISTS (SELECT 1 FROM pg_class WHERE oid = to_regclass('message')::oid AND relkind = 'v'),
       EXISTS (SELECT 1 FROM pg_attribute WHERE attrelid = to_regclass('message_batch')::oid AND attname = 'more'),
       EXISTS (SELECT 1 FROM service_migration WHERE service = 'messages layout')
