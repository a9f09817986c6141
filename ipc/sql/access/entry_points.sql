-- Makes each procedure that has a gate call that gate. The signature comes from the service's own
-- definition, so it is written once. Without the rules, the procedures pay for no hook.

CREATE OR REPLACE FUNCTION mq_core.redirect_procedures() RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    entry record;
    home  text;
    body  text;
BEGIN
    -- An installer may run this file alone, and a body that has no copy would be lost.
    PERFORM mq_core.copy_procedures();
    FOR entry IN
        SELECT p.proname::text AS name, pg_get_function_arguments(p.oid) AS parameters,
               pg_get_function_result(p.oid) AS result,
               p.proretset OR p.prorettype = 'record'::regtype AS returns_rows,
               g.proargnames[1:g.pronargs] AS arguments
        FROM pg_proc g JOIN pg_proc p ON p.proname = g.proname
        WHERE g.pronamespace = 'mq_gate'::regnamespace AND p.pronamespace = 'mq'::regnamespace
    LOOP
        -- The gate verifies the proof with the secret of this home. A new queue has no secret yet.
        home := CASE
            WHEN 'in_home' = ANY (entry.arguments) THEN 'in_home'
            WHEN 'in_queue' = ANY (entry.arguments) AND entry.name <> 'create_queue'
                THEN 'mq.home(in_queue)'
            ELSE quote_literal('sub') END;
        body := format('SELECT %smq_gate.%I(%s)', CASE WHEN entry.returns_rows THEN '* FROM ' END,
            entry.name, array_to_string(
                array_replace(entry.arguments, 'in_proof', format('mq.proof(%s)', home)), ', '));
        EXECUTE format('CREATE OR REPLACE FUNCTION mq.%I(%s) RETURNS %s LANGUAGE sql AS %L',
                       entry.name, entry.parameters, entry.result, body);
    END LOOP;
END
$$;
SELECT mq_core.redirect_procedures();
