CREATE TABLE account (name text PRIMARY KEY, position int NOT NULL DEFAULT 0);
CREATE TABLE message (account text NOT NULL, position int NOT NULL);
INSERT INTO account (name) SELECT 'account-' || number FROM generate_series(1, 9) number;
