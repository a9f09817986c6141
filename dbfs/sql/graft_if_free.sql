-- Calls fs.graft unless the directory $7 has an entry named $6. Returns a row if it did.
SELECT fs.graft($1, $2, $3, $4, $5, $6)
WHERE NOT EXISTS (SELECT FROM directory WHERE home = $1 AND user_name = $2 AND parent = $7 AND name = $6)
