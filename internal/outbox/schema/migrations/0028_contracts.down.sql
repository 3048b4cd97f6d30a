drop table if exists {{schema}}.contract;
