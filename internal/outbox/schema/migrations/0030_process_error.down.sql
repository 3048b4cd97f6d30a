drop table if exists {{schema}}.process_error;
