-- Lets a role prove to fs.tree_events that it may read a tree.
--
-- That function runs as an administrator, and cannot ask who has called it. A view reads with its
-- owner's rights but checks the caller's, so it can sign with a key that the caller cannot read.

CREATE TABLE IF NOT EXISTS fs.proof_key (
    id  int4 NOT NULL PRIMARY KEY,
    key text NOT NULL
);
-- Without a policy, this also keeps the members of pg_read_all_data out.
ALTER TABLE fs.proof_key ENABLE ROW LEVEL SECURITY;
INSERT INTO fs.proof_key VALUES (0, gen_random_uuid()::text || gen_random_uuid()::text)
    ON CONFLICT DO NOTHING;

-- A proof is valid for one transaction. It is NULL for a tree that the caller may not read.
CREATE OR REPLACE VIEW fs.read_proofs AS
SELECT u.home, u.user_name,
       CASE WHEN fs.may(u.home, u.user_name, 'read')
            THEN sha256(convert_to(concat_ws(':', extract(epoch FROM now()), u.home, u.user_name,
                                             k.key), 'UTF8')) END AS proof
FROM fs_user u, fs.proof_key k WHERE k.id = 0;

GRANT SELECT ON fs.read_proofs TO PUBLIC;
