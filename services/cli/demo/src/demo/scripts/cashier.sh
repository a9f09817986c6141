# Books the waiting orders. A call that fails has booked all of its orders or none.
while true; do
    dbos sql -c 'SELECT shop.book_orders()' >/dev/null || true
    sleep 1
done
