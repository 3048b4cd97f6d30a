do $$
declare
    f regprocedure;
begin
    for f in select oid from pg_proc where pronamespace = '{{schema}}'::regnamespace and proname = 'publish' loop
        execute format('drop function %s', f);
    end loop;
end $$;
