do $$
declare
    of_outbox constant text[] := (select reloptions from pg_class where oid = to_regclass('{{schema}}.outbox'));
    of_log    constant text[] := (select reloptions from pg_class where oid = to_regclass('{{schema}}.topic_event'));
begin
    if 'fillfactor=50' = any (of_outbox) then
        alter table {{schema}}.outbox set (fillfactor = 40);
    end if;
    if 'toast_tuple_target=1024' = any (of_outbox) then
        alter table {{schema}}.outbox reset (toast_tuple_target);
    end if;
    if 'toast_tuple_target=1024' = any (of_log) then
        alter table {{schema}}.topic_event reset (toast_tuple_target);
    end if;
end $$;
