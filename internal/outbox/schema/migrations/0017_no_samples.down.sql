alter table if exists {{schema}}.outbox alter column payload set statistics -1, alter column headers set statistics -1, alter column error_message set statistics -1;
alter table if exists {{schema}}.outbox_attempt alter column error_message set statistics -1;
alter table if exists {{schema}}.scheduled alter column payload set statistics -1, alter column headers set statistics -1;
