drop function if exists {{schema}}.flow_barrier(text, text, timestamptz);
drop table if exists {{schema}}.flow_dropped, {{schema}}.flow;
