# Writes the shop's orders to a file, one NUMBER,SHOP,CENTS per line.
for order in $(seq "$FIRST" "$LAST"); do
    echo "$order,$SHOP,$((100 + order * 37 % 4900))"
done | dbos fs put --force - "/orders/$SHOP.csv"
