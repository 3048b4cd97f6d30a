-- Release 0.5 would read the data of any version as its own, and drop the version.
drop trigger if exists flow_data_version on {{schema}}.flow;
create trigger flow_data_version before update on {{schema}}.flow for each row
    when (old.progress::text like '{"format":1,"revision":1,"dataVersion":%' and new.progress::text not like '{"format":1,"revision":1,"dataVersion":%')
    execute function {{schema}}.flow_refuse_old_format();
