do $$
declare
    f regprocedure;
begin
    for f in select oid from pg_proc where pronamespace = '{{schema}}'::regnamespace and proname in ('debounce', 'recur', 'checked_event') loop
        execute 'drop function ' || f;
    end loop;
end $$;
drop table if exists {{schema}}.recurring;
drop function if exists {{schema}}.recurring_retimed();
alter table if exists {{schema}}.topic_subscriber drop column if exists known_since, drop column if exists taps_only;
alter table if exists {{schema}}.topic_scheduled drop column if exists debounce_key, drop column if exists debounce_until;
alter table if exists {{schema}}.scheduled drop column if exists debounce_key, drop column if exists debounce_until;
