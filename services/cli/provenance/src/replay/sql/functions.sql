SELECT procedure_name, argument_types FROM dbos_recorded_functions() ORDER BY 1, 2
