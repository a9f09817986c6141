SELECT provenance.node($1::text)
