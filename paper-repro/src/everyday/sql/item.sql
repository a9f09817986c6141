CREATE TABLE item_:n (id int PRIMARY KEY, name text NOT NULL, price numeric, stock int, added date);
