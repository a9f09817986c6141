SELECT object, score FROM defined_score
