-- The console's charts. Admin servers write both tables, and purge them after 7 days.
create table if not exists {{schema}}.chart_minute (
    minute    timestamptz primary key,
    retrying  integer, -- the minute's peak; null: unknown
    exhausted integer,
    handled   bigint not null,   -- the sum of latency
    latency   integer[] not null -- events by the time from written to handled: element n ends at 2^((n-1)/4) ms
);

create table if not exists {{schema}}.chart_mark (
    minute       timestamptz not null,
    kind         text not null, -- replay, pause or resume
    subscription text not null, -- '' for a replay
    at           timestamptz not null, -- of the minute's first such action
    primary key (minute, kind, subscription)
);

-- A role that reads events may read the charts. A role that updates events, as an admin server does, may write them.
do $$
declare
    g record;
begin
    for g in
        select distinct privilege_type, case grantee when 0 then 'public' else grantee::regrole::text end as role
        from pg_class, aclexplode(coalesce(relacl, acldefault('r', relowner)))
        where oid = '{{schema}}.outbox'::regclass and privilege_type in ('SELECT', 'UPDATE')
    loop
        execute 'grant ' || case g.privilege_type when 'UPDATE' then 'insert, update, delete' else 'select' end
            || ' on {{schema}}.chart_minute, {{schema}}.chart_mark to ' || g.role;
    end loop;
end $$;
