SELECT dbos_provenance_drop_consumer($1::text)
