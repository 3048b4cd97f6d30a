drop function if exists {{schema}}.flow_barrier(text, text, timestamptz);
alter table if exists {{schema}}.barrier drop column if exists expires_at;
drop table if exists {{schema}}.flow_dropped, {{schema}}.flow;
