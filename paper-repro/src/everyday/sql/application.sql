CREATE TABLE account (id serial PRIMARY KEY, name text NOT NULL);
CREATE TABLE post (
    id serial PRIMARY KEY,
    account_id int NOT NULL REFERENCES account,
    at timestamptz NOT NULL,
    title text NOT NULL
);
CREATE INDEX post_at ON post (at);
CREATE TABLE event (id serial PRIMARY KEY, kind int NOT NULL, payload text NOT NULL);
CREATE TABLE member (id serial PRIMARY KEY, email text NOT NULL UNIQUE, name text NOT NULL);
CREATE TABLE reply (
    id serial PRIMARY KEY,
    account_id int NOT NULL REFERENCES account,
    body text NOT NULL
);
INSERT INTO account (id, name) SELECT n, 'account ' || n FROM generate_series(1, 1000) n;
INSERT INTO post (id, account_id, at, title)
SELECT n, n * 7 % 1000 + 1, timestamptz '2026-01-01 00:00+00' + n * interval '1 minute', md5(n::text)
FROM generate_series(1, 10000) n;
ANALYZE;
