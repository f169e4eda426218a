CREATE TABLE credential (
  account text PRIMARY KEY,
  refresh_token text NOT NULL,
  access_token text,
  expires_at timestamptz NOT NULL DEFAULT '-infinity'
);
INSERT INTO credential (account, refresh_token) VALUES ('ada', 'first-of-ada'), ('bob', 'first-of-bob');
