-- Whether a node has run without notes since $1. They begin with protocol 16, and each node of an
-- upgraded cluster records its switch.
SELECT EXISTS (SELECT 1 FROM dbos.versions WHERE active < 16)
    OR EXISTS (SELECT 1 FROM dbos.events
               WHERE kind = 'membership' AND at >= $1 AND detail LIKE 'node % uses protocol version 16')
