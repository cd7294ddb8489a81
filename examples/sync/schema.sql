-- "asked": another pass is due. "page": the next page of the current pass, or NULL between passes.
CREATE TABLE syncs (tenant text PRIMARY KEY, asked boolean NOT NULL, page integer);
CREATE TABLE records (id text PRIMARY KEY, imported_at timestamptz NOT NULL);
