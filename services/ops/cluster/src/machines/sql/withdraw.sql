-- Removes the expired invitations, or all of them if $1 is true.
DELETE FROM dbos_cluster.invitation WHERE $1::bool OR expires_at <= now()
