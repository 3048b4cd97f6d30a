alter table if exists {{schema}}.scheduled drop column if exists write_order, drop column if exists blocked_by, drop column if exists retry_at;
