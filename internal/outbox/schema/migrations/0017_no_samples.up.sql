-- ANALYZE copies sample values into pg_statistic, where an erasure cannot delete them. No query plans by these columns.
do $$
declare
    c record;
    locked boolean := false;
begin
    -- This lock stops ANALYZE, and no reader or writer.
    lock table {{schema}}.outbox, {{schema}}.outbox_attempt, {{schema}}.scheduled in share update exclusive mode;
    for c in
        select t.oid::regclass as tbl, t.relname, a.attname, format_type(a.atttypid, a.atttypmod) as type,
            exists (select from pg_stats s where (s.schemaname, s.tablename, s.attname) = (n.nspname, t.relname, a.attname)) as sampled
        from pg_attribute a join pg_class t on t.oid = a.attrelid join pg_namespace n on n.oid = t.relnamespace
        where t.oid in ('{{schema}}.outbox'::regclass, '{{schema}}.outbox_attempt'::regclass, '{{schema}}.scheduled'::regclass)
            and a.attname in ('payload', 'headers', 'error_message')
            -- A user's view would refuse the step below, and an index would be rebuilt. Such a column keeps its statistics,
            -- and each erasure analyzes its table.
            and not exists (
                select from pg_depend d left join pg_constraint k on d.classid = 'pg_constraint'::regclass and k.oid = d.objid
                where (d.refclassid, d.refobjid, d.refobjsubid) = ('pg_class'::regclass, t.oid, a.attnum) and d.classid <> 'pg_attrdef'::regclass
                    and (k.contype = 'n' or k.conname = t.relname || '_headers_check') is not true)
    loop
        execute format('alter table %s alter column %I set statistics 0', c.tbl, c.attname);
        continue when not c.sampled;

        -- Running programs lock these tables in either order. Waits far below deadlock_timeout abort neither them nor this migration.
        for try in 1..30 loop
            exit when locked;
            begin
                set local lock_timeout = '200ms';
                lock table {{schema}}.outbox, {{schema}}.outbox_attempt, {{schema}}.scheduled in access exclusive mode;
                locked := true;
            exception when lock_not_available then
                if try = 30 then
                    raise;
                end if;
                perform pg_sleep(0.1);
            end;
        end loop;

        -- Giving a column its own type is the only way for an owner to drop its samples. It reads no row, except to check a constraint.
        if c.attname = 'headers' then
            execute format('alter table %s drop constraint if exists %I', c.tbl, c.relname || '_headers_check');
        end if;
        execute format('alter table %s alter column %I type %s', c.tbl, c.attname, c.type);
        if c.attname = 'headers' then
            execute format('alter table %s add constraint %I check (jsonb_typeof(headers) = ''object'') not valid', c.tbl, c.relname || '_headers_check');
        end if;
    end loop;
    set local lock_timeout = '10s';
end $$;
