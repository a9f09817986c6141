SELECT (extract(epoch FROM least(greatest($1::text::timestamptz, '1000-01-01 00:00+00'), '9999-01-01 00:00+00')) * 1000000)::int8
