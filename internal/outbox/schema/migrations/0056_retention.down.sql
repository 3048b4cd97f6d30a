alter table {{schema}}.meta drop column if exists retention;
