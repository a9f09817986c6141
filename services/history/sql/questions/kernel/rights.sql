SELECT object FROM provenance.data_right WHERE holder = $1::text
