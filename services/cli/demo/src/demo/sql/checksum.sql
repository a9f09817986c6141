SELECT count(*), md5(coalesce(
    string_agg(concat_ws(',', sale_id, order_no, shop, cents), ' ' ORDER BY sale_id), ''))
FROM shop.sale
