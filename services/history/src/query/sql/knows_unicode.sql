SELECT datctype <> 'C' FROM pg_database WHERE datname = current_database()
