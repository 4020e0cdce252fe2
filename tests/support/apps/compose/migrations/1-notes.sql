CREATE TABLE IF NOT EXISTS notes (id serial PRIMARY KEY, build text NOT NULL);
