-- One statement for each of the papers' ten queries. Both systems get the same text.
-- A depth of 6 is three hops from object to object.

-- name: 1 writers
SELECT * FROM provenance.writers ORDER BY writes DESC, object, block LIMIT 100;
-- name: 2 conversations
SELECT * FROM provenance.conversations();
-- name: 3 reachable
SELECT * FROM provenance.reachable('host:h7');
-- name: 4 downstream
SELECT * FROM provenance.downstream('file:lab:/data/10', max_depth => 6);
-- name: 5 upstream
SELECT * FROM provenance.upstream('file:lab:/data/10', max_depth => 6);
-- name: 6 changes
SELECT * FROM provenance.changes('table:account', 'A WEEK AGO');
-- name: 7 leak
SELECT * FROM provenance.leak('file:lab:/data/10', 'file:lab:/data/40', interval '1 minute');
-- name: 8 ranking
SELECT rank, object FROM provenance.ranking(10);
-- name: 9 check_rights
SELECT * FROM provenance.check_rights('file:lab:/data/20', 'press');
-- name: 10 made_by
SELECT * FROM provenance.made_by('file:lab:/data/30');
