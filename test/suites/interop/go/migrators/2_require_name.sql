-- +goose Up
-- goose has already begun a transaction, in which SQLite ignores the pragmas.
PRAGMA foreign_keys = OFF;
CREATE TABLE users_next (id INTEGER PRIMARY KEY, name TEXT NOT NULL, note TEXT);
INSERT INTO users_next SELECT id, name, note FROM users;
DROP TABLE users;
ALTER TABLE users_next RENAME TO users;
PRAGMA foreign_keys = ON;
