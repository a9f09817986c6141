# Sends the shop's file to the queue, in batches. A second attempt starts from the top again: the
# queue recognises the deduplication keys, and drops what it already has.
orders=$(dbos fs cat "/orders/$SHOP.csv")
count=$(echo "$orders" | wc -l)
for line in $(seq 1 50 "$count"); do
    # The last batch waits for closing time, so this task is running whenever the crash comes.
    while [ $((line + 50)) -gt "$count" ] && ! dbos fs stat /orders/closed >/dev/null 2>&1; do
        sleep 1
    done
    echo "$orders" | tail -n "+$line" | head -n 50 |
        dbos queue send orders --lines --dedup-key "$SHOP-$line" >/dev/null
    echo "sent the batch at line $line"
    sleep 0.4
done
