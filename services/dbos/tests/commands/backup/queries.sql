SELECT * FROM shop.customer ORDER BY name;
SELECT * FROM shop.purchase ORDER BY id;
SELECT * FROM shop.journal ORDER BY entry;
SELECT * FROM shop.glad ORDER BY name;
SELECT k, md5(body) FROM shop.large;
SELECT n FROM shop.by_mood WHERE mood = 'sad';
SELECT n FROM shop.by_mood WHERE mood = 'glad';
SELECT day FROM shop.by_number WHERE n = 2.25;
SELECT n FROM shop.by_number WHERE day > '2020-01-05' ORDER BY day;
SELECT name FROM shop.customer WHERE mood = 'sad' ORDER BY name;
SELECT n, (SELECT name FROM shop.customer WHERE email = n || '@example.org'),
       (SELECT id FROM shop.customer WHERE name = 'c' || n)
FROM generate_series(1, 40) n ORDER BY n;
SELECT indexdef FROM pg_indexes WHERE schemaname = 'shop' ORDER BY indexname;
SELECT obj_description('shop.note'::regclass, 'pg_class');
SELECT rolname, rolcanlogin FROM pg_roles ORDER BY rolname;
SELECT nextval('shop.ticket') AS ticket, nextval('shop.unused') AS unused;
