-- The branches whose work exists nowhere else. An atomic task, a consumer's command and a rebase run
-- again. The branch of a review has no expiry.
SELECT name::text FROM dbos.branches
WHERE expires_at IS NULL OR name::text !~ '^(job|message|rebase)-'
ORDER BY 1
