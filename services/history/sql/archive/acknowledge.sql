SELECT dbos_provenance_ack($1::text, $2::int4, $3::int8)
