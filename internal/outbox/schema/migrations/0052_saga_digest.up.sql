-- The digest of Work.Request. A saga without one answers every request with its id.
alter table {{schema}}.saga add column if not exists request_digest bytea;
