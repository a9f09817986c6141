dbos branch create cleanup
dbos fs rm --branch cleanup -r /orders
dbos sql --branch cleanup -c 'DELETE FROM shop.sale'
dbos branch diff cleanup --stat
dbos branch rm cleanup
