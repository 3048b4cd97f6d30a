alter table {{schema}}.meta drop column if exists unowned_from;
