-- The statements that report the bytes of each role's files, messages and job output. Each is a
-- schema change, so a difference below a hundredth of the quota is reported only for a role that is
-- over it. An entry of a directory and a message count 128 bytes beside their contents.
WITH part (role_name, bytes) AS (
    SELECT fs.role_name(a.owner), (
        SELECT sum(128 + fs.stored_bytes(d.size, d.blocks, d.block_size)) FROM public.directory d
        WHERE d.home = a.home AND d.is_alias IS NOT TRUE)
    FROM fs.access a WHERE dbos_quota(fs.role_name(a.owner), 'storage') IS NOT NULL
    UNION ALL
    SELECT mq.grantee(g), o.bytes
    FROM (SELECT s.grants, s.bytes + 128 * (s.messages + s.dead) AS bytes FROM mq.shard s
          UNION ALL SELECT t.grants, t.bytes + 128 * t.messages FROM mq.topic t) o, unnest(o.grants) g
    WHERE starts_with(g, 'own:')
    UNION ALL
    -- {job_output}
    SELECT r.rolname::text, 0 FROM pg_roles r
), total AS (
    SELECT dbos_quota_holder(role_name) AS name, sum(bytes)::int8 AS bytes FROM part GROUP BY 1
)
SELECT format('ALTER ROLE %I QUOTA external_storage %s', name, bytes) FROM total
WHERE abs(bytes - coalesce(dbos_quota(name, 'external_storage'), 0)) >
      CASE WHEN dbos_quota(name, 'measured_storage') > dbos_quota(name, 'storage') THEN 0
           ELSE dbos_quota(name, 'storage') / 100 END
