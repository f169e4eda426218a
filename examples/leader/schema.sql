CREATE TABLE sale (id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY, cents int NOT NULL);
-- One row: the sum of the sales up to the id `last_sale`, which is the cursor.
CREATE TABLE revenue (cents bigint NOT NULL, last_sale bigint NOT NULL);
INSERT INTO revenue VALUES (0, 0);
INSERT INTO sale (cents) VALUES (100), (200), (300);
