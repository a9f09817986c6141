SELECT node, depth, at FROM reached ORDER BY 2, 1
