CREATE TABLE notes (id serial PRIMARY KEY, build text NOT NULL);
