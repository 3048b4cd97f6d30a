do $$
declare
    f regprocedure;
begin
    for f in select oid from pg_proc where pronamespace = '{{schema}}'::regnamespace and proname in ('write', 'write_quote', 'write_has_control',
        'write_text_problem', 'write_key_problem', 'write_header_problems', 'write_payload_problem', 'write_header_size')
    loop
        execute format('drop function %s', f);
    end loop;
end $$;
