-- Whether file tables are installed, and whether the caller may install them.
SELECT to_regclass('history.file_table') IS NOT NULL, current_setting('is_superuser') = 'on'
