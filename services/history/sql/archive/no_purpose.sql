SET dbos.purpose = ''
