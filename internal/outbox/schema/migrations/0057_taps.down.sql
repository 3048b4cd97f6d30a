drop table if exists {{schema}}.tap;
alter table {{schema}}.topic_subscriber add column if not exists taps_only boolean not null default false;
