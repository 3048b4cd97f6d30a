drop function if exists {{schema}}.raise_mark(uuid, uuid, bigint, bigint, timestamptz);
drop function if exists {{schema}}.read_mark();
drop table if exists {{schema}}.mark;
