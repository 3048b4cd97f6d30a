drop function if exists {{schema}}.keep_binding(text, jsonb);
drop table if exists {{schema}}.binding;
