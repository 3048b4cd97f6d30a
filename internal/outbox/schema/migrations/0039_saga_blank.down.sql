alter table if exists {{schema}}.saga_step drop column if exists blank;
