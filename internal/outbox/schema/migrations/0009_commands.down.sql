alter table {{schema}}.outbox drop column if exists command_ended;
