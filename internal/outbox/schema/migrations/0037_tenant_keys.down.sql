do $$
declare
    definition text;
begin
    for definition in
        select pg_get_functiondef(oid) from pg_proc
        where pronamespace = '{{schema}}'::regnamespace and proname in ('write', 'publish', 'schedule') and prosrc like '%of another tenant%'
    loop
        execute regexp_replace(definition, '    if nullif\(known\.headers[^;]+;[^;]+;[[:space:]]', '');
    end loop;
end $$;
