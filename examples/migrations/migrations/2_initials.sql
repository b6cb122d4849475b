ALTER TABLE users ADD COLUMN initial text;
UPDATE users SET initial = upper(left(name, 1));
