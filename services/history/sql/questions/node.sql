SELECT $node::text AS node
