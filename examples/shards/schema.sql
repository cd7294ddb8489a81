CREATE TABLE events (id serial PRIMARY KEY, shard integer NOT NULL);
