drop trigger if exists follow_truncate on {{schema}}.outbox;
drop trigger if exists follow_purge on {{schema}}.outbox;
drop trigger if exists follow_failure on {{schema}}.outbox;
drop function if exists {{schema}}.follow_failure();
drop function if exists {{schema}}.error_fingerprint(text, text, text, text, text);
drop function if exists {{schema}}.error_pattern(text);
drop table if exists {{schema}}.failure;
