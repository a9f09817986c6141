-- A view that is merged into its reader keeps its owner's privileges and policies.
CREATE ROLE vm_boss SUPERUSER;
SET SESSION AUTHORIZATION vm_boss;
CREATE ROLE vm_views;
CREATE ROLE vm_ann;
CREATE SCHEMA vm;
GRANT ALL ON SCHEMA vm TO PUBLIC;
SET search_path = vm;
CREATE TABLE doc (id int PRIMARY KEY, who text, body text);
INSERT INTO doc VALUES (1, 'vm_bob', 'secret'), (2, 'vm_ann', '2'), (3, 'vm_ann', '3'), (4, 'vm_bob', 'secret');
ALTER TABLE doc ENABLE ROW LEVEL SECURITY;
CREATE POLICY own ON doc USING (who = current_user);
GRANT SELECT, UPDATE ON doc TO vm_views;
CREATE VIEW docs AS SELECT id, who, body, length(body) AS size FROM doc;
ALTER VIEW docs OWNER TO vm_views;
GRANT SELECT (id, body, size) ON docs TO vm_ann;
CREATE FUNCTION tell(body text) RETURNS bool LANGUAGE plpgsql COST 0.001 AS $$
BEGIN
    IF body = 'secret' THEN RAISE EXCEPTION 'saw a hidden row'; END IF;
    RETURN true;
END $$;
SET ROLE vm_ann;
SELECT id FROM doc;
SELECT who FROM docs;
SELECT id FROM docs ORDER BY who;
SELECT id FROM docs ORDER BY id LIMIT 1;
SELECT min(id), max(id) FROM docs;
SELECT count(*), sum(size) FROM docs;
SELECT id FROM docs WHERE tell(body);
SELECT id FROM docs WHERE body::int > 2;
SELECT id FROM docs WHERE 1 / (size - 6) = 0;
SELECT a.id FROM docs a JOIN docs b ON b.body::int = a.id;
SELECT n, d.id FROM generate_series(1, 4) n LEFT JOIN docs d ON d.id = n AND tell(d.body);
-- A lock needs UPDATE on the view, wherever the clause stands.
SELECT id FROM docs FOR UPDATE;
SELECT id FROM (SELECT id FROM docs) d FOR UPDATE;
(SELECT id FROM docs) FOR UPDATE;
RESET ROLE;
GRANT UPDATE ON docs TO vm_ann;
SET ROLE vm_ann;
SELECT id FROM (SELECT id FROM docs) d FOR UPDATE;
RESET ROLE;
REVOKE SELECT ON doc FROM vm_views;
SET ROLE vm_ann;
SELECT count(*) FROM docs;
RESET ROLE;
DROP SCHEMA vm CASCADE;
