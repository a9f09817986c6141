SELECT directory FROM history.archive WHERE id = 0
