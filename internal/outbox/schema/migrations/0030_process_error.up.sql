-- The last error of each process that keeps failing and cannot report that in NATS.
create table if not exists {{schema}}.process_error (
    key     text primary key, -- the process and its role
    report  jsonb not null,
    seen_at timestamptz not null default now()
);

-- A role that writes, handles or relays events may report, and one that reads events may read the reports.
do $$
declare
    g record;
begin
    for g in
        select distinct privilege_type = 'SELECT' as reads, case grantee when 0 then 'public' else grantee::regrole::text end as role
        from pg_class, aclexplode(coalesce(relacl, acldefault('r', relowner)))
        where oid in ('{{schema}}.outbox'::regclass, '{{schema}}.inbox'::regclass) and privilege_type in ('SELECT', 'INSERT', 'UPDATE')
    loop
        execute 'grant ' || case when g.reads then 'select' else 'select, insert, update, delete' end || ' on {{schema}}.process_error to ' || g.role;
    end loop;
end $$;
