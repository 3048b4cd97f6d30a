drop function {{schema}}.fence(bigint);
drop table {{schema}}.inbox;
alter table {{schema}}.meta drop column lease_holder, drop column lease_epoch, drop column lease_until, drop column stream_created;
