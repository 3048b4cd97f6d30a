drop table if exists {{schema}}.saga_relay;
alter table {{schema}}.saga drop column if exists result, drop column if exists service, drop column if exists request_id;
