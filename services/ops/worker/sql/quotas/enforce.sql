-- Refuses growth of the files, queues and topics of a role that is over its storage quota. These
-- triggers exist only while some role has such a quota.

CREATE OR REPLACE FUNCTION fs.require_storage() RETURNS trigger
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    advice text;
BEGIN
    PERFORM dbos_require_storage(fs.role_name(a.owner)) FROM fs.access a WHERE a.home = NEW.home;
    RETURN NULL;
EXCEPTION WHEN SQLSTATE '53400' THEN
    GET STACKED DIAGNOSTICS advice = PG_EXCEPTION_HINT;
    RAISE EXCEPTION 'disk quota exceeded: %', SQLERRM USING ERRCODE = 'FS122', HINT = advice;
END
$$;
CREATE OR REPLACE TRIGGER require_storage_insert AFTER INSERT ON public.directory
    FOR EACH ROW WHEN (NEW.is_alias IS NOT TRUE) EXECUTE FUNCTION fs.require_storage();
CREATE OR REPLACE TRIGGER require_storage_update AFTER UPDATE OF size, blocks ON public.directory
    FOR EACH ROW WHEN (NEW.size > OLD.size OR NEW.blocks > OLD.blocks)
    EXECUTE FUNCTION fs.require_storage();

CREATE OR REPLACE FUNCTION mq_core.require_storage() RETURNS trigger
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    PERFORM dbos_require_storage(mq.grantee(g)) FROM unnest(NEW.grants) g WHERE starts_with(g, 'own:');
    RETURN NULL;
END
$$;
-- A subscription copies messages when it is read, which a role over its quota may still do.
CREATE OR REPLACE TRIGGER require_storage AFTER UPDATE OF sent ON mq.shard
    FOR EACH ROW WHEN (NEW.sent > OLD.sent AND NEW.pattern IS NULL)
    EXECUTE FUNCTION mq_core.require_storage();
CREATE OR REPLACE TRIGGER require_storage AFTER UPDATE OF published ON mq.topic
    FOR EACH ROW WHEN (NEW.published > OLD.published) EXECUTE FUNCTION mq_core.require_storage();
