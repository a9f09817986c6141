SELECT 'files' AS kind, user_name AS name, role, privilege FROM fs.shares WHERE is_valid
