-- flow_barrier() and the barrier's check stay as they are: the earlier release works with both.
do $$
begin
    if exists (select from {{schema}}.flow where progress::text like '{"format":%' and (state in ('running', 'undoing', 'dead') or problem is not null)) then
        raise object_not_in_prerequisite_state using message = 'some flows need this release: let them finish, or resolve them';
    end if;
end $$;
drop trigger if exists flow_format on {{schema}}.flow;
drop trigger if exists flow_started on {{schema}}.flow;
drop function if exists {{schema}}.flow_refuse_old_format(), {{schema}}.flow_started(), {{schema}}.flow_wake(text, text, boolean),
    {{schema}}.flow_answer(text, boolean);
alter table {{schema}}.flow_dropped drop constraint if exists event_needs_a_newer_release;
alter table {{schema}}.flow drop column if exists since, drop column if exists failover_at;
