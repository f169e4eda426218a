CREATE TABLE event (id int PRIMARY KEY, seats int NOT NULL, sold int NOT NULL DEFAULT 0);
INSERT INTO event (id, seats) VALUES (1, 100);
