drop function if exists {{schema}}.read_model_run(text);
drop table if exists {{schema}}.read_model;
alter table if exists {{schema}}.topic_subscriber drop column if exists marks;
alter table {{schema}}.outbox drop column if exists log_position, drop column if exists logged_at;
