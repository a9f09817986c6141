-- The comments on the installer's own table.

COMMENT ON TABLE service_migration IS
    'One row per applied migration of a system service. The row of version 0 records the service''s procedures and comments.';
COMMENT ON COLUMN service_migration.service IS
    'A name such as `scheduler`, `messages` or `files`. With `version`, it is the primary key.';
COMMENT ON COLUMN service_migration.version IS
    'The file''s number. A version that changes no table has no file.';
COMMENT ON COLUMN service_migration.file IS
    'The file''s path. For version 0, the hash of the procedures and the version of the program that loaded them.';
COMMENT ON COLUMN service_migration.applied_at IS 'When it was applied.';
