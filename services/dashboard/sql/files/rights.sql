-- What the access rules let the caller do with the files of user $1, whose home is $2.
SELECT fs.may($2::int8, $1::text, 'read') AS may_read, fs.may($2, $1, 'own') AS is_owner
