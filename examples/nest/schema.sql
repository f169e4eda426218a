CREATE TABLE usage (id serial PRIMARY KEY, cents int NOT NULL, billed boolean NOT NULL DEFAULT false);
CREATE TABLE invoice (id serial PRIMARY KEY, cents int NOT NULL);
