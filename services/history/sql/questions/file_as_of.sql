SELECT content AS file_as_of FROM past_file
