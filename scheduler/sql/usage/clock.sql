SELECT date_part('epoch', now()), to_regclass('dbos_usage.sample') IS NOT NULL
