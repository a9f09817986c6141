CREATE TABLE model_:n (id serial PRIMARY KEY, name text NOT NULL, created_at timestamptz);
ALTER TABLE model_:n ADD COLUMN status int;
CREATE INDEX model_:n_name ON model_:n (name);
ALTER TABLE model_:n ALTER COLUMN status SET DEFAULT 0;
