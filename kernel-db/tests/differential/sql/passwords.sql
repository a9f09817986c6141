-- bcrypt in pgcrypto.
CREATE EXTENSION pgcrypto;
SELECT crypt(word, '$2a$04$abcdefghijklmnopqrstuu') FROM (VALUES (''), ('secret'), ('pässwörd'), (repeat('x', 71)), (repeat('x', 72)), (repeat('x', 73)), (NULL)) v (word);
SELECT crypt('secret', '$2a$05$abcdefghijklmnopqrstuvignored');
CREATE TABLE account (id int PRIMARY KEY, hash text);
INSERT INTO account VALUES (1, crypt('secret', gen_salt('bf'))), (2, crypt('secret', gen_salt('BF', 8)));
SELECT left(hash, 7), length(hash), crypt('secret', hash) = hash, crypt('Secret', hash) = hash FROM account ORDER BY id;
SELECT count(DISTINCT gen_salt('bf')) FROM generate_series(1, 100);
SELECT gen_salt('bf', 3);
SELECT gen_salt('bf', 32);
SELECT gen_salt('none');
SELECT crypt('secret', '$2a$04$short');
SELECT crypt('secret', '$2a$03$abcdefghijklmnopqrstuu');
SELECT crypt('secret', '$2a$04$abcdefghijklmnopqrst!!');
-- differs: a call cannot be cancelled, so its cost has a limit
SELECT left(gen_salt('bf', 17), 7);
-- differs: not built: other password hashes
SELECT crypt('secret', '$1$abcdefgh');
