-- At a fillfactor of 40, two rows of over 1.6 kB did not share a page. Postgres compresses and moves only rows of over 2 kB,
-- and two smaller ones fit in half a page. The lower target then moves a compressed payload out of the row as well.
-- Both settings apply to new rows only. A value that an operator has chosen stays.
do $$
declare
    of_outbox constant text[] := (select coalesce(reloptions, '{}') from pg_class where oid = '{{schema}}.outbox'::regclass);
    of_log    constant text[] := (select coalesce(reloptions, '{}') from pg_class where oid = '{{schema}}.topic_event'::regclass);
begin
    if 'fillfactor=40' = any (of_outbox) then
        alter table {{schema}}.outbox set (fillfactor = 50);
    end if;
    if of_outbox::text not like '%toast_tuple_target=%' then
        alter table {{schema}}.outbox set (toast_tuple_target = 1024);
    end if;
    if of_log::text not like '%toast_tuple_target=%' then
        alter table {{schema}}.topic_event set (toast_tuple_target = 1024);
    end if;
end $$;
