drop trigger if exists remember_original on {{schema}}.meta;
drop function if exists {{schema}}.remember_original();
alter table {{schema}}.meta drop column if exists former_sources, drop column if exists original_sources;
