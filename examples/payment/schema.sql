CREATE TABLE orders (id int PRIMARY KEY, cents int NOT NULL, charge text);
INSERT INTO orders (id, cents) VALUES (1, 1000), (2, 2000), (3, 3000);
