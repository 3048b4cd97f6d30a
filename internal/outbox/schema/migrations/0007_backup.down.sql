drop table if exists {{schema}}.admin_backup;
