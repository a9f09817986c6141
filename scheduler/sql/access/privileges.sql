-- Who may call each procedure. This file is loaded last.

-- Makes procedures of the schema sched SECURITY DEFINER.
CREATE OR REPLACE FUNCTION sched.make_definers(in_names text[])
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    signature text;
BEGIN
    FOREACH signature IN ARRAY ARRAY(
        SELECT p.oid::regprocedure::text FROM pg_proc p
        JOIN pg_namespace n ON n.oid = p.pronamespace
        WHERE n.nspname = 'sched' AND p.proname::text = ANY (in_names) AND NOT p.prosecdef)
    LOOP
        EXECUTE format('ALTER FUNCTION %s SECURITY DEFINER SET search_path = pg_catalog, pg_temp',
                       signature);
    END LOOP;
END
$$;

-- None of these depends on who calls it.
SELECT sched.make_definers(ARRAY['join', 'leave', 'sync', 'set_shards', 'append_output', 'expire',
                                 'purge', 'purge_output', 'tick', 'ahead', 'renew',
                                 'advance_reserved_ids', 'duties', 'report_duty', 'keep_versions',
                                 'rest', 'beat', 'note_error', 'gets_login', 'set_hostname',
                                 'store_processes', 'sweep_processes', 'claim_hook_calls', 'run_hook',
                                 'note_hook_error']);

-- Each of these begins with sched.authorize, or with one of the hooks beside it.
SELECT sched.make_definers(ARRAY['record_success', 'store_table_inputs', 'store_file_inputs',
                                 'stored_inputs', 'rerun_tasks', 'control', 'allocation',
                                 'gate_submit', 'gate_cancel', 'gate_retry', 'gate_service',
                                 'gate_schedule', 'has_reads', 'store_outputs', 'store_file_outputs',
                                 'written_entries']);

-- Opens these procedures to all roles, and closes the others. Once the rules are installed, a
-- procedure that an administrator has closed stays closed. So does one that an earlier version has
-- closed: opening it takes a migration.
DO $$
DECLARE
    for_users text[] := ARRAY[
        'submit', 'cancel', 'retry', 'share', 'unshare', 'wait', 'jobs', 'describe', 'why',
        'warning', 'first_failure', 'read_output', 'create_service', 'update_service',
        'scale_service', 'roll_back_service', 'remove_service', 'services', 'add_schedule',
        'pause_schedule', 'remove_schedule', 'cron_next', 'policies', 'tick', 'service_versions',
        'service_replicas', 'stale', 'rerun', 'commit_attempt', 'record_inputs', 'hold', 'release',
        'modify', 'cancel_tasks', 'requeue', 'signal', 'autoscale_service', 'search_jobs',
        'search_output', 'gets_login', 'pipeline', 'rerun_jobs'];
    -- What the procedures above, and the policies, call with the user's privileges.
    helpers text[] := ARRAY[
        'prove_caller', 'gate_submit', 'gate_cancel', 'gate_retry', 'gate_share', 'gate_service',
        'gate_schedule', 'acts_for', 'may_read', 'may_read_output', 'require', 'require_job',
        'misfit', 'slots', 'add_resources', 'ahead', 'why_queued', 'replicas', 'cron_fields',
        'cron_values', 'cron_moments', 'rollback_target', 'role_id', 'same_role', 'owner_of',
        'quota_slots', 'quota_hint', 'proof', 'record_success', 'store_table_inputs',
        'store_file_inputs', 'stored_inputs', 'rerun_tasks', 'listings', 'file_inputs',
        'control', 'allocation', 'search_bytes', 'search_stream', 'fold_case', 'output_terms',
        'why_over_quota', 'quota_key', 'present_name', 'require_readable', 'heard_at', 'lease_end',
        'entry_fingerprint', 'has_reads', 'owns', 'store_outputs', 'store_file_outputs', 'file_outputs',
        'written_entries',
        'is_bytecode', 'content_digest', 'relatives', 'differences', 'reasons'];
    is_first bool := NOT EXISTS (SELECT FROM pg_proc WHERE oid = 'sched.sync'::regproc
                                 AND strpos(proacl::text, 'dbos_worker=') > 0);
    opened text;
BEGIN
    SELECT string_agg('sched.' || quote_ident(p.proname::text), ', ') INTO opened
    FROM pg_proc p JOIN pg_namespace n ON n.oid = p.pronamespace
    WHERE n.nspname = 'sched' AND p.proname::text = ANY (for_users || helpers)
      AND (is_first OR has_function_privilege('public', p.oid, 'EXECUTE'));
    REVOKE EXECUTE ON ALL FUNCTIONS IN SCHEMA sched FROM PUBLIC;
    IF opened IS NOT NULL THEN
        EXECUTE 'GRANT EXECUTE ON FUNCTION ' || opened || ' TO PUBLIC';
    END IF;
END
$$;

GRANT EXECUTE ON FUNCTION
    sched.join, sched.leave, sched.sync, sched.await_orders, sched.set_shards, sched.append_output,
    sched.expire, sched.purge, sched.purge_output, sched.task_owner, sched.add_output_reader,
    sched.open_login, sched.drop_expired_logins, sched.align_logins, sched.renew,
    sched.advance_reserved_ids, sched.task_terms, sched.duties, sched.report_duty,
    sched.keep_versions, sched.open_duty_login, sched.rest, sched.beat, sched.note_error,
    sched.set_hostname, sched.store_processes, sched.sweep_processes, sched.claim_hook_calls,
    sched.run_hook, sched.note_hook_error
TO dbos_worker;
