SELECT rank() OVER (ORDER BY score DESC NULLS LAST) AS rank, object, score
FROM (SELECT object, score FROM defined_score ORDER BY score DESC NULLS LAST, object LIMIT $top) s ORDER BY 1, 2
