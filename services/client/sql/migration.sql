-- One row for each numbered SQL file of a service that has been applied. Version 0 records the
-- procedures.
CREATE TABLE IF NOT EXISTS service_migration (
    service    text        NOT NULL,
    version    int4        NOT NULL,
    file       text        NOT NULL,
    applied_at timestamptz NOT NULL DEFAULT now(),
    PRIMARY KEY (service, version)
);
