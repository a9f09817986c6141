SELECT depth, source, target, at, kind FROM shortest_path ORDER BY 1
