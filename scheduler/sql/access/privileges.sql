-- Who may call each procedure. This file is loaded last.

-- Makes procedures of the schema sched SECURITY DEFINER. The kernel's ALTER FUNCTION cannot.
CREATE OR REPLACE FUNCTION sched.make_definers(in_names text[])
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    definition text;
BEGIN
    FOREACH definition IN ARRAY ARRAY(
        SELECT pg_get_functiondef(p.oid) FROM pg_proc p
        JOIN pg_namespace n ON n.oid = p.pronamespace
        WHERE n.nspname = 'sched' AND p.proname::text = ANY (in_names) AND NOT p.prosecdef)
    LOOP
        EXECUTE definition || ' SECURITY DEFINER SET search_path = pg_catalog, pg_temp';
    END LOOP;
END
$$;

-- None of these depends on who calls it.
SELECT sched.make_definers(ARRAY['join', 'leave', 'sync', 'set_shards', 'append_output', 'expire',
                                 'purge', 'purge_output', 'tick', 'ahead', 'renew',
                                 'advance_reserved_ids', 'duties', 'report_duty', 'keep_versions',
                                 'rest', 'beat']);

-- Each of these begins with sched.authorize, or with one of the hooks beside it.
SELECT sched.make_definers(ARRAY['record_success', 'store_table_inputs', 'store_file_inputs',
                                 'stored_inputs', 'rerun_tasks', 'control', 'allocation',
                                 'gate_submit', 'gate_cancel', 'gate_retry', 'gate_service',
                                 'gate_schedule', 'has_reads']);

REVOKE EXECUTE ON ALL FUNCTIONS IN SCHEMA sched FROM PUBLIC;

GRANT EXECUTE ON FUNCTION
    sched.submit, sched.cancel, sched.retry, sched.share, sched.unshare, sched.wait, sched.jobs,
    sched.describe, sched.why, sched.warning, sched.first_failure, sched.read_output,
    sched.create_service, sched.update_service, sched.scale_service, sched.roll_back_service,
    sched.remove_service, sched.services, sched.add_schedule, sched.pause_schedule,
    sched.remove_schedule, sched.cron_next, sched.policies, sched.tick, sched.service_versions,
    sched.service_replicas, sched.stale, sched.rerun, sched.commit_attempt, sched.record_inputs,
    sched.hold, sched.release, sched.modify, sched.cancel_tasks, sched.requeue, sched.signal,
    sched.autoscale_service, sched.search_jobs, sched.search_output
TO PUBLIC;

-- What the procedures above, and the policies, call with the user's privileges.
GRANT EXECUTE ON FUNCTION
    sched.prove_caller, sched.gate_submit, sched.gate_cancel, sched.gate_retry, sched.gate_share,
    sched.gate_service, sched.gate_schedule, sched.acts_for, sched.may_read, sched.may_read_output,
    sched.require, sched.require_job, sched.misfit, sched.slots, sched.add_resources, sched.ahead,
    sched.why_queued, sched.replicas, sched.cron_fields, sched.cron_values, sched.cron_moments,
    sched.rollback_target, sched.role_id, sched.same_role, sched.owner_of, sched.quota_slots,
    sched.quota_hint, sched.proof, sched.record_success, sched.store_table_inputs,
    sched.store_file_inputs, sched.stored_inputs, sched.rerun_tasks, sched.fingerprint,
    sched.file_inputs, sched.control, sched.allocation, sched.search_bytes, sched.search_stream,
    sched.fold_case, sched.output_terms, sched.why_over_quota, sched.quota_key, sched.present_name,
    sched.require_readable, sched.heard_at, sched.lease_end, sched.entry_fingerprint,
    sched.has_reads
TO PUBLIC;

GRANT EXECUTE ON FUNCTION
    sched.join, sched.leave, sched.sync, sched.await_orders, sched.set_shards, sched.append_output,
    sched.expire, sched.purge, sched.purge_output, sched.task_owner, sched.add_output_reader,
    sched.open_login, sched.drop_expired_logins, sched.align_logins, sched.renew,
    sched.advance_reserved_ids, sched.task_terms, sched.duties, sched.report_duty,
    sched.keep_versions, sched.open_duty_login, sched.rest, sched.beat
TO dbos_worker;
