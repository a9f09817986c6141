-- Each constraint named has_* would refuse the erasure of person 7.
CREATE TABLE person (
    id int PRIMARY KEY,
    mail text UNIQUE CONSTRAINT has_mail CHECK (mail IS NOT NULL),
    phone text,
    age int CHECK (age > 0)
);
CREATE TABLE letter (id int PRIMARY KEY, receiver text CONSTRAINT has_receiver REFERENCES person (mail));
CREATE TABLE login (name text PRIMARY KEY, who int REFERENCES person);
CREATE TABLE attempt (id int PRIMARY KEY, name text CONSTRAINT has_login REFERENCES login);

INSERT INTO person VALUES (7, 'm7', 'FORGOTTEN', 70), (8, 'm8', 'p8', 80);
INSERT INTO letter VALUES (1, 'm7');
INSERT INTO login VALUES ('n7', 7), ('n8', 8);
INSERT INTO attempt VALUES (1, 'n7');
