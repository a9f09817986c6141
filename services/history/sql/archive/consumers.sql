SELECT DISTINCT consumer FROM dbos.provenance_consumers WHERE starts_with(consumer, $1::text)
