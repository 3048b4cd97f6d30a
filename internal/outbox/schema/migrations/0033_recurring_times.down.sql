-- recur() declares a recurring event, or changes it. The event is published if the consumer is null.
create or replace function {{schema}}.recur(
    name text, consumer text, event_type text, aggregate_type text, aggregate_id text, payload bytea,
    cron text default null, zone text default null, every interval default null, missed text default 'one', skip_unsettled boolean default false,
    headers jsonb default null, content_type text default null, max_retries integer default null
) returns void language plpgsql as $$
#variable_conflict use_variable
declare
    problem text;
    e record;
begin
    problem := case when name is null or name !~ '^[A-Za-z0-9][A-Za-z0-9._:-]*$' or length(name) > 128
            then 'name must be 1 to 128 of A-Z a-z 0-9 . _ : -, and begin with a letter or digit'
        when (cron is null) = (every is null) then 'give either cron or every'
        when every not between '1 s' and '10000 hours' or date_trunc('month', every) <> '0' then 'every must be between 1 s and 10000 hours, without months'
        when every is not null and zone is not null then 'zone applies only to cron'
        when zone !~ '^(UTC|[A-Z][A-Za-z]+(/[A-Z][A-Za-z0-9_+-]*)+)$' then 'zone must be a name like Europe/Berlin'
        when cron !~ '^ *(@[a-z]+|[^ ]+( +[^ ]+){4}) *$' or length(cron) > 255 then 'cron must have five fields, such as "0 3 * * *"'
        when (missed in ('one', 'all', 'none')) is not true then 'missed must be one, all or none'
        when jsonb_typeof(headers) = 'object' and (select count(*) from jsonb_object_keys(headers)) > 61 then 'headers may have at most 61 entries' end;
    if problem is not null then
        raise invalid_parameter_value using message = format('outbox: recurring event %s refused: %s', {{schema}}.write_quote(name, 128), problem);
    end if;
    perform now() at time zone zone; -- refuses an unknown zone
    e := {{schema}}.checked_event(nullif(consumer, ''), event_type, aggregate_type, aggregate_id, payload,
        case when jsonb_typeof(coalesce(nullif(headers, 'null'), '{}')) = 'object'
            then coalesce(nullif(headers, 'null'), '{}') || jsonb_build_object('jetmesh-recurring', name, 'jetmesh-missed', repeat('9', 18)) else headers end,
        content_type, null, null, null, max_retries, null);
    insert into {{schema}}.recurring as r (name, cron, zone, every, missed, skip_unsettled, consumer, event_type, aggregate_type, aggregate_id, payload,
        content_type, headers, max_retries)
    values (name, coalesce(cron, ''), coalesce(zone, ''), coalesce(every, '0'), missed, skip_unsettled is true, coalesce(consumer, ''), event_type,
        aggregate_type, aggregate_id, coalesce(payload, ''), e.content_type, e.headers - 'jetmesh-recurring' - 'jetmesh-missed', e.max_retries)
    on conflict on constraint recurring_pkey do update set
        (cron, zone, every, missed, skip_unsettled, consumer, event_type, aggregate_type, aggregate_id, payload, content_type, headers, max_retries) =
            (excluded.cron, excluded.zone, excluded.every, excluded.missed, excluded.skip_unsettled, excluded.consumer, excluded.event_type,
            excluded.aggregate_type, excluded.aggregate_id, excluded.payload, excluded.content_type, excluded.headers, excluded.max_retries),
        version = null, former = null, declared_at = null, contested_at = null, changed_at = now()
    where (r.declared_at > now() - interval '3 minutes') is not true;
    if not found then
        raise unique_violation using message = format('outbox: a running process declares the recurring event "%s": choose another name', name);
    end if;
end $$;

drop function if exists {{schema}}.recurring_respelled() cascade;
drop function if exists {{schema}}.recurring_zoned() cascade;
create or replace function {{schema}}.recurring_retimed() returns trigger language plpgsql as $$
begin
    if old.next_at > now() + old.ahead or old.next_at is null then
        new.since := now() + old.ahead;
        new.next_at := null;
    end if;
    new.problem := null;
    new.check_at := case when not new.paused then now() end;
    return new;
end $$;
alter table if exists {{schema}}.recurring drop column if exists former_timings, alter column since set default now();
do $$
begin
    if to_regclass('{{schema}}.recurring') is not null then
        update {{schema}}.recurring set headers = headers - 'jetmesh-zone' where zone <> '';
    end if;
end $$;
