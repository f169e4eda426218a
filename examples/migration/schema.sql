-- The database as the previous version of the application left it.
CREATE TABLE product (name text PRIMARY KEY, price numeric NOT NULL);
INSERT INTO product VALUES ('tea', 4.50);
