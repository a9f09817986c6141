-- ESCAPE with a parameter.
PREPARE matches (text, text, text) AS SELECT $1 LIKE $2 ESCAPE $3, $1 NOT ILIKE $2 ESCAPE $3;
EXECUTE matches('5%', '5!%', '!');
EXECUTE matches('5x', '5!%', '!');
EXECUTE matches('a\b!', 'a\b!!', '!');
EXECUTE matches('a\x', 'A\_', '');
EXECUTE matches('a_', 'a\_', '\');
EXECUTE matches('a', 'a', NULL);
EXECUTE matches('a', 'a', 'ab');
PREPARE similar_to (text) AS SELECT '5%' SIMILAR TO '5!%' ESCAPE $1;
EXECUTE similar_to('!');
SELECT like_escape('a!%\!\', '!'), 'a%' LIKE 'a\%' ESCAPE E'\\';
SELECT like_escape('\x21ff5c'::bytea, '\x21'::bytea);
SELECT 'a' LIKE 'a' ESCAPE 'ab';
