CREATE TABLE invoice_series (name text PRIMARY KEY, last_number int NOT NULL);
INSERT INTO invoice_series VALUES ('main', 0);
