-- PostgreSQL's settings for one analytical client whose tables fit into memory. Compiling a query
-- takes longer than it saves at these sizes. Parallel workers stay on.
SET work_mem = '256MB';
SET maintenance_work_mem = '1GB';
SET effective_cache_size = '8GB';
SET random_page_cost = 1.1;
SET jit = off;
