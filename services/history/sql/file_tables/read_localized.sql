SELECT file_size, version, block_no * block_size, data FROM public.dbfs_read($1, $2, $3, $4, $5, $6)
