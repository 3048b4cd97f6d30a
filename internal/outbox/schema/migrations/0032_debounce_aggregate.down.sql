drop function if exists {{schema}}.cancel_debounced(text, text, text, text, text, text);
drop function if exists {{schema}}.debounce_keyed() cascade;
alter table if exists {{schema}}.topic_scheduled drop column if exists debounce_former_key;
alter table if exists {{schema}}.scheduled drop column if exists debounce_former_key;

-- As in migration 29.
create or replace function {{schema}}.debounce(
    quiet interval, consumer text, event_type text, aggregate_type text, aggregate_id text, payload bytea,
    at_most interval default null, key text default null, headers jsonb default null, content_type text default null,
    trace_id text default null, traceparent text default null, tracestate text default null, max_retries integer default null
) returns jsonb language plpgsql as $$
declare
    fresh_key text := 'debounce:' || gen_random_uuid();
    problem text;
    e record;
    waiting uuid;
begin
    key := coalesce(nullif(key, ''), aggregate_id);
    at_most := coalesce(at_most, 10 * quiet);
    consumer := nullif(consumer, '');
    e := {{schema}}.checked_event(consumer, event_type, aggregate_type, aggregate_id, payload, headers, content_type, trace_id, traceparent, tracestate,
        max_retries, fresh_key);
    problem := case when (quiet between '1 ms' and '1000 hours') is not true then 'quiet must be between 1 ms and 1000 hours'
        when at_most not between quiet and '10000 hours' then 'at_most must be between quiet and 10000 hours'
        else {{schema}}.write_text_problem('key', key, 255) end;
    if problem is not null then
        raise invalid_parameter_value using message = 'outbox: event refused: ' || problem;
    end if;
    execute format($insert$
        insert into {{schema}}.%1$s as s (%2$s id, event_type, aggregate_type, aggregate_id, idempotency_key, payload, content_type, headers, trace_id,
            max_retries, debounce_key, not_before, debounce_until)
        values (%3$s $2, $3, $4, $5, $6, $7, $8, $9, $10, $11, $12, clock_timestamp() + $13, clock_timestamp() + $14)
        on conflict (%2$s debounce_key, event_type) where debounce_key is not null do update set
            (aggregate_type, aggregate_id, idempotency_key, payload, content_type, headers, trace_id, max_retries, occurred_at) =
                ($4, $5, $6, $7, $8, $9, $10, $11, null),
            not_before = least(clock_timestamp() + $13, s.debounce_until),
            debounce_key = case when s.debounce_until > clock_timestamp() then s.debounce_key end
        returning id
    $insert$, variadic case when consumer is null then array['topic_scheduled', '', ''] else array['scheduled', 'consumer,', '$1,'] end)
    into waiting using consumer, e.id, event_type, aggregate_type, aggregate_id, fresh_key, coalesce(payload, ''), e.content_type, e.headers, e.trace_id,
        e.max_retries, key, quiet, at_most;
    return jsonb_build_object('id', waiting, 'replaced', waiting <> e.id);
end $$;
