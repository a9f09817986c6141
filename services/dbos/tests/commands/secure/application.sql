CREATE USER ann;
CREATE SCHEMA app AUTHORIZATION ann;
SET ROLE ann;
CREATE TABLE app.dbos_migrations (version int8 PRIMARY KEY);
CREATE TABLE app.workflow_events_history (workflow_uuid text PRIMARY KEY, serialization text);
CREATE TABLE app.workflow_status (
    workflow_uuid text PRIMARY KEY, status text, queue_name text, deduplication_id text,
    started_at_epoch_ms int8, updated_at int8, completed_at int8, parent_workflow_id text,
    was_forked_from bool, ran_as text
);
INSERT INTO app.workflow_status (workflow_uuid, status) VALUES ('a', 'PENDING'), ('b', 'PENDING');
CREATE FUNCTION app.note() RETURNS trigger LANGUAGE plpgsql
    AS $$ BEGIN NEW.ran_as := session_user; RETURN NEW; END $$;
CREATE TRIGGER note BEFORE UPDATE ON app.workflow_status FOR EACH ROW EXECUTE FUNCTION app.note();
