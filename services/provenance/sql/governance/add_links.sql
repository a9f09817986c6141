-- Adds the links $2 to those of the unfinished erasure of $1, and returns all of them.
UPDATE governance.forgotten SET erasure = erasure || jsonb_build_object('linked', to_jsonb(
    ARRAY(SELECT jsonb_array_elements_text(erasure -> 'linked') UNION SELECT unnest($2::text[]))))
WHERE subject = $1
RETURNING ARRAY(SELECT jsonb_array_elements_text(erasure -> 'linked'))
