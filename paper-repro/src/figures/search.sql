-- Every document has the same frequent term. Ten documents share each rare one.
CREATE EXTENSION IF NOT EXISTS pg_trgm;
CREATE TABLE document (id int4 PRIMARY KEY, words tsvector, title text, tags int4[], facts jsonb);

CREATE FUNCTION add_documents(first_id int4, last_id int4, topics int4) RETURNS void LANGUAGE sql AS $$
    INSERT INTO document
    SELECT n, to_tsvector('english', 'reports on topic' || n % topics || ' by team' || n % 97),
           'job ' || left(md5((n % topics)::text), 12), ARRAY[-1, -2 - n % 97, n % topics],
           jsonb_build_object('kind', 'report', 'team', n % 97, 'topic', n % topics)
    FROM generate_series(first_id, last_id) n
$$;
