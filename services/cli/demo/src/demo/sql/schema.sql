-- The demo's application: orders arrive in a queue, and are booked as sales.

CREATE SCHEMA shop;

-- The order number is deliberately not unique, so an order that was booked twice would show.
CREATE TABLE shop.sale (
    sale_id  uuid PRIMARY KEY DEFAULT gen_random_uuid(),
    order_no int8 NOT NULL,
    shop     text NOT NULL,
    cents    int8 NOT NULL
);

-- Receives, books and acknowledges in one transaction, so each order takes effect exactly once.
CREATE FUNCTION shop.book_orders() RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    message  record;
    receipts text[] := '{}';
BEGIN
    FOR message IN
        SELECT r.receipt, encode(r.payload, 'escape') AS line FROM mq.receive('orders', 500) r
    LOOP
        IF message.line ~ '^[0-9]{1,18},[a-z]+,[0-9]{1,18}$' THEN
            INSERT INTO shop.sale (order_no, shop, cents)
            VALUES (split_part(message.line, ',', 1)::int8, split_part(message.line, ',', 2),
                    split_part(message.line, ',', 3)::int8);
            receipts := receipts || message.receipt;
        ELSE
            PERFORM mq.reject(message.receipt, 'expected NUMBER,SHOP,CENTS', in_dead => true);
        END IF;
    END LOOP;
    IF cardinality(receipts) > 0 THEN
        PERFORM mq.ack_batch(receipts);
        RAISE NOTICE 'booked % orders', cardinality(receipts);
    END IF;
END
$$;

CREATE VIEW shop.total AS
SELECT count(*) AS orders, coalesce(sum(cents), 0)::int8 AS cents FROM shop.sale;
