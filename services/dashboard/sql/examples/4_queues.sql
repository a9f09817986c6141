-- Which queues are falling behind?
SELECT queue, depth, dead, oldest_age_s FROM mq.queues ORDER BY depth DESC
