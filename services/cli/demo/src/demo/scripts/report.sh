# Waits until every order is booked, and writes the total to a file.
until [ "$(dbos sql --json -c 'SELECT depth FROM mq.queues' | tr -dc 0-9)" = 0 ]; do
    sleep 0.5
done
total=$(dbos sql --json -c 'TABLE shop.total')
echo "$total" | dbos fs put --force - /reports/total.json
echo "$total"
