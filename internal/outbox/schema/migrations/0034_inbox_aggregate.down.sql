drop function if exists {{schema}}.second_note() cascade;
alter table if exists {{schema}}.inbox drop column if exists aggregate;
