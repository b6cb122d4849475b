//! `peer::servers`: PostgreSQL, Redis and migrations.
