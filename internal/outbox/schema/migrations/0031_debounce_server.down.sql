drop function if exists {{schema}}.debounce_written() cascade;
alter table if exists {{schema}}.topic_scheduled drop column if exists debounce_server;
alter table if exists {{schema}}.scheduled drop column if exists debounce_server;
