alter table if exists {{schema}}.topic drop column if exists declared_since;
alter table if exists {{schema}}.meta drop column if exists purged_written;
