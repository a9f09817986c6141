SELECT * FROM accesses
