SELECT kind, name, role, privilege FROM mq.shares WHERE is_valid
