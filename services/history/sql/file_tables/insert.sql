INSERT INTO history.file_table (name, owner, owner_oid, user_name, path, description)
VALUES ($1, current_user, to_regrole(quote_ident(current_user))::oid, $2, $3, $4)
ON CONFLICT DO NOTHING
