alter table {{schema}}.meta drop column if exists commands_last, drop column if exists commands_bucket;
