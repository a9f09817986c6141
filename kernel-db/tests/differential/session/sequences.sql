-- DISCARD forgets the values that the connection has drawn.
CREATE SEQUENCE s;
SELECT nextval('s');
DISCARD SEQUENCES;
SELECT currval('s');
SELECT lastval();
SELECT nextval('s');
SELECT currval('s'), lastval();
DISCARD ALL;
SELECT currval('s');
SELECT lastval();
SELECT nextval('s'); DISCARD SEQUENCES; SELECT currval('s');
BEGIN; SELECT setval('s', 10); DISCARD SEQUENCES; SELECT nextval('s'); SELECT lastval();
DISCARD SEQUENCES; SELECT currval('s');
ROLLBACK;
SELECT lastval();
