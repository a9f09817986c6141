-- A forum in the style of PostGraphile's tutorial on schema design.
CREATE SCHEMA forum;
CREATE SCHEMA forum_private;
CREATE EXTENSION IF NOT EXISTS pgcrypto;

CREATE TYPE forum.topic AS ENUM ('discussion', 'help', 'showcase');
CREATE TYPE forum.token AS (role text, person_id integer, exp bigint);
CREATE DOMAIN forum.handle AS text CHECK (char_length(VALUE) < 20);

CREATE TABLE forum.person (
  id serial PRIMARY KEY,
  handle forum.handle NOT NULL UNIQUE,
  about text,
  karma bigint NOT NULL DEFAULT 0
);
COMMENT ON TABLE forum.person IS 'A user of the forum.';
COMMENT ON COLUMN forum.person.about IS E'@name biography\nWritten by the user.';

CREATE TABLE forum.post (
  id integer GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
  author_id integer NOT NULL REFERENCES forum.person ON DELETE CASCADE,
  headline text NOT NULL,
  topic forum.topic,
  tags text[] NOT NULL DEFAULT '{}',
  extra jsonb,
  bounty numeric(8, 2),
  edits integer NOT NULL DEFAULT 0,
  created_at timestamptz NOT NULL DEFAULT '2024-01-02 03:04:05+00'
);
CREATE INDEX ON forum.post (author_id);

CREATE TABLE forum_private.account (
  person_id integer PRIMARY KEY REFERENCES forum.person ON DELETE CASCADE,
  password_hash text NOT NULL
);

CREATE VIEW forum.topic_size AS
  SELECT topic, count(*)::integer AS size FROM forum.post GROUP BY topic;

CREATE FUNCTION forum_private.count_edit() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
  NEW.edits := OLD.edits + 1;
  RETURN NEW;
END $$;
CREATE TRIGGER count_edit BEFORE UPDATE ON forum.post
  FOR EACH ROW EXECUTE FUNCTION forum_private.count_edit();

CREATE FUNCTION forum.post_summary(post forum.post, length integer DEFAULT 5) RETURNS text
LANGUAGE sql STABLE AS $$ SELECT substr(post.headline, 1, length) || '...' $$;

CREATE FUNCTION forum.person_latest_post(person forum.person) RETURNS forum.post
LANGUAGE sql STABLE AS $$
  SELECT post.* FROM forum.post WHERE post.author_id = person.id ORDER BY id DESC LIMIT 1
$$;

CREATE FUNCTION forum.search_posts(search text) RETURNS SETOF forum.post
LANGUAGE sql STABLE AS $$
  SELECT * FROM forum.post WHERE headline ILIKE '%' || search || '%' ORDER BY id
$$;

CREATE FUNCTION forum.register(handle text, password text) RETURNS forum.person
LANGUAGE plpgsql STRICT SECURITY DEFINER AS $$
DECLARE
  person forum.person;
BEGIN
  INSERT INTO forum.person (handle) VALUES (handle) RETURNING * INTO person;
  INSERT INTO forum_private.account VALUES (person.id, crypt(password, gen_salt('bf')));
  RETURN person;
END $$;

CREATE FUNCTION forum.authenticate(handle text, password text) RETURNS forum.token
LANGUAGE sql STRICT SECURITY DEFINER AS $$
  SELECT (':member', person.id, extract(epoch FROM now() + interval '2 days'))::forum.token
  FROM forum.person JOIN forum_private.account ON account.person_id = person.id
  WHERE person.handle = $1 AND password_hash = crypt($2, password_hash)
$$;

CREATE FUNCTION forum.current_person() RETURNS forum.person LANGUAGE sql STABLE AS $$
  SELECT * FROM forum.person
  WHERE id = nullif(current_setting('jwt.claims.person_id', true), '')::integer
$$;

GRANT USAGE ON SCHEMA forum TO :visitor, :member;
GRANT SELECT ON forum.person, forum.post, forum.topic_size TO :visitor, :member;
GRANT UPDATE (handle, about) ON forum.person TO :member;
GRANT INSERT (author_id, headline, topic, tags, extra, bounty), UPDATE (headline, topic, tags), DELETE
  ON forum.post TO :member;

ALTER TABLE forum.post ENABLE ROW LEVEL SECURITY;
CREATE POLICY everyone_reads ON forum.post FOR SELECT USING (true);
CREATE POLICY authors_write ON forum.post TO :member
  USING (author_id = nullif(current_setting('jwt.claims.person_id', true), '')::integer);
