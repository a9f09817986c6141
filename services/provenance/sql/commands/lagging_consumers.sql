-- A warning for each consumer that holds back half of provenance_bytes_max in some partition.
SELECT format('the consumer %s holds back %s %% of provenance_bytes_max. At 100 %%, writes to captured tables fail, '
                  || 'or the consumer loses events. Start it, or run `dbos provenance rm-consumer %s`',
              consumer, max(held_percent), consumer) AS warning
FROM dbos.provenance_consumers WHERE held_percent >= 50 GROUP BY consumer ORDER BY consumer
