-- Each column of the table $1 that owns a sequence, and that sequence.
SELECT a.attname::text, s.seqrelid::regclass::text
FROM pg_depend d
JOIN pg_sequence s ON s.seqrelid = d.objid
JOIN pg_attribute a ON a.attrelid = d.refobjid AND a.attnum = d.refobjsubid
WHERE d.refobjid = $1::text::regclass
