alter table if exists {{schema}}.saga drop column if exists request_digest;
