DO $$ BEGIN
    FOR number IN 1..20 LOOP
        EXECUTE format('CREATE TABLE table%s (id serial PRIMARY KEY, name text UNIQUE, parent int REFERENCES table1)', number);
    END LOOP;
END $$;
