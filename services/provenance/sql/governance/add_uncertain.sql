-- Adds the uncertain rows $2, a JSON list of objects with the fields transaction, row and subject, to
-- the erasure of $1. Returns all such rows whose subject is not forgotten too.
--
-- $3 are the transactions that this attempt has examined. A later attempt ignores their rows,
-- because it can no longer compare the erased values.
UPDATE governance.forgotten f SET erasure = erasure || jsonb_build_object(
    'uncertain', to_jsonb(ARRAY(
        SELECT jsonb_array_elements(f.erasure -> 'uncertain')
        UNION SELECT r FROM jsonb_array_elements($2::text::jsonb) r
        WHERE NOT f.erasure -> 'examined' @> jsonb_build_array(r -> 'transaction'))),
    'examined', to_jsonb(ARRAY(
        SELECT jsonb_array_elements_text(f.erasure -> 'examined')::int8 UNION SELECT unnest($3::int8[]))))
WHERE subject = $1
RETURNING ARRAY(
    SELECT DISTINCT r ->> 'row' FROM jsonb_array_elements(f.erasure -> 'uncertain') r
    WHERE NOT EXISTS (SELECT 1 FROM governance.forgotten o WHERE o.subject = r ->> 'subject')
    ORDER BY 1)
