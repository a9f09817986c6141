SELECT kind, at FROM later WHERE old_row IS NULL AND new_row IS NULL LIMIT 1
