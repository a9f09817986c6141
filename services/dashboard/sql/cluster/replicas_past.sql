-- Each replica at its last sample. Nodes sample at slightly different moments, which adds lag.
SELECT partition_id,
       first_value(CASE role WHEN 'leader' THEN node_id END)
           OVER (PARTITION BY partition_id ORDER BY term DESC, role = 'leader' DESC) AS leader,
       max(term) OVER (PARTITION BY partition_id) AS term,
       node_id, role, commit_index, applied_index,
       max(commit_index) OVER (PARTITION BY partition_id) - applied_index AS lag
FROM (SELECT DISTINCT ON (partition_id, node_id) * FROM dbos.replica_samples
      WHERE at <= now() AND at > now() - interval '2 seconds'
      ORDER BY partition_id, node_id, at DESC) r
ORDER BY partition_id, node_id
