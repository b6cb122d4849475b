CREATE TABLE notes (tenant text NOT NULL);
CREATE POLICY own_notes ON notes USING (tenant = current_setting('app.tenant'));
ALTER TABLE notes ENABLE ROW LEVEL SECURITY;
ALTER TABLE notes FORCE ROW LEVEL SECURITY;
