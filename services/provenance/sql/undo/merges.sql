-- The merges from $1 until $2, the newest first: those of the branch $3, and of all whose names begin
-- with $4.
SELECT transaction_id, began_at, objects FROM dbos_branch.merge
WHERE home = 0 AND began_at >= $1 AND began_at < coalesce($2, 'infinity'::timestamptz)
    AND (name = $3 OR starts_with(name, $4))
ORDER BY began_at DESC
