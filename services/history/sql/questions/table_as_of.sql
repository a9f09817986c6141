SELECT key, content FROM past_table
