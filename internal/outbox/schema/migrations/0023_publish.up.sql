-- publish() is outbox.Publish for services in other languages. It has the checks and the result of write(), and with not_before it
-- schedules the event. It measures the size of the largest copy that a subscriber can get.
create or replace function {{schema}}.publish(
    event_type text, aggregate_type text, aggregate_id text, payload bytea,
    idempotency_key text default null, headers jsonb default null, content_type text default null,
    trace_id text default null, traceparent text default null, tracestate text default null,
    max_retries integer default null, occurred_at timestamptz default null, id uuid default null, not_before timestamptz default null
) returns jsonb language plpgsql as $$
#variable_conflict use_variable
declare
    reserve constant integer := 4096; -- of max_payload, for the headers of replays and dead letters
    by_key_or_id constant text := ' where idempotency_key = $1 or id = $2 order by idempotency_key = $1 desc nulls last limit 1';
    problems text[];
    size integer;
    outbox_state record;
    known record;
begin
    payload := coalesce(payload, '');
    idempotency_key := nullif(idempotency_key, '');
    headers := coalesce(nullif(headers, 'null'), '{}');
    content_type := coalesce(nullif(content_type, ''), 'application/json');
    traceparent := nullif(traceparent, '');
    tracestate := nullif(tracestate, '');
    trace_id := coalesce(nullif(trace_id, ''), substring(traceparent from '^[0-9a-f]{2}-([0-9a-f]{32})-'), replace(gen_random_uuid()::text, '-', ''));
    -- Version 7: milliseconds, then the variant and random bits of a version 4.
    id := coalesce(id, (lpad(to_hex((extract(epoch from clock_timestamp()) * 1000)::bigint), 12, '0') || '7' || substr(gen_random_uuid()::text, 16))::uuid);

    problems := array_remove(array[
        case when event_type is null or event_type !~ '^[A-Za-z0-9_-]+(?:[.][A-Za-z0-9_-]+)*$' or length(event_type) > 128
            then 'eventType must be tokens of A-Z a-z 0-9 _ - joined by dots, at most 128 bytes, not ' || {{schema}}.write_quote(event_type, 80) end,
        {{schema}}.write_text_problem('aggregateType', aggregate_type, 255),
        {{schema}}.write_text_problem('aggregateId', aggregate_id, 255),
        {{schema}}.write_key_problem(idempotency_key),
        case when trace_id ~ '[^A-Za-z0-9._@:/-]' or length(trace_id) > 128
            then 'traceId must be 1 to 128 of A-Z a-z 0-9 . _ @ : / -, not ' || {{schema}}.write_quote(trace_id, 60) end,
        case when max_retries not between -1 and 1000 then 'maxRetries must be between 0 and 1000 or NoRetries, not ' || max_retries end,
        case when occurred_at < '0001-01-01 00:00+00 BC' or occurred_at >= '10000-01-01 00:00+00'
            then format('time is in the year %s, outside 0 to 9999', extract(year from occurred_at at time zone 'UTC') + (occurred_at < 'epoch')::integer) end,
        case when not_before < 'epoch' or not_before >= '2200-01-01 00:00+00'
            then format('notBefore is in the year %s, outside 1970 to 2199', extract(year from not_before at time zone 'UTC')) end,
        case when traceparent ~ '[^ -~]|^ | $'
            then 'traceParent must be printable ASCII without outer white space, not ' || {{schema}}.write_quote(traceparent, 80) end,
        case when tracestate ~ '[^ -~]|^ | $'
            then 'traceState must be printable ASCII without outer white space, not ' || {{schema}}.write_quote(tracestate, 80) end
    ] || {{schema}}.write_header_problems(headers) || {{schema}}.write_payload_problem(payload, content_type), null);
    -- A copy has one more header, with the event's id.
    if headers <> '{}' and jsonb_typeof(headers) = 'object' then
        select case when count(*) > 63 then array[format('headers have %s entries, more than the limit of 63', count(*))]
            when bool_or(reserved) then array['headers.' || min(key) filter (where reserved) || ' is a header of the mesh itself']
            else problems end
        into problems from jsonb_object_keys(headers) key, lateral (select lower(key collate "C") = 'jetmesh-event-id' as reserved) r;
    end if;

    select m.max_payload, m.relay_asleep into outbox_state from {{schema}}.meta m;
    if not found then
        raise object_not_in_prerequisite_state using message = 'outbox: schema {{schema}} has no row in its table meta: run `jetmesh migrate up`';
    end if;

    if cardinality(problems) = 0 then
        max_retries := case max_retries when 0 then null when -1 then 0 else max_retries end;
        headers := headers || jsonb_strip_nulls(jsonb_build_object('traceparent', traceparent, 'tracestate', tracestate));
        -- Most events are far below both limits, and need no exact count. The mesh's own headers take less than 4096 bytes.
        if 4096 + 3 * octet_length(headers::text) > least(61440, outbox_state.max_payload - reserve - length(payload)) then
            select 12 + sum({{schema}}.write_header_size(h.name, h.value))
                + (select coalesce(sum(length(u.key) + 4 + length(convert_to(u.value, 'UTF8'))), 0) from jsonb_each_text(headers || jsonb_build_object('jetmesh-event-id', id)) u)
            into size
            from (values ('Nats-Msg-Id', repeat('k', 128)), ('ce-specversion', '1.0'), ('ce-id', id::text), ('ce-source', id::text),
                ('ce-type', event_type), ('ce-subject', aggregate_id), ('ce-datacontenttype', content_type), ('ce-consumer', repeat('c', 64)),
                ('ce-aggregatetype', aggregate_type), ('ce-idempotencykey', repeat('k', 128)), ('ce-traceid', trace_id), ('ce-maxretries', max_retries::text),
                ('ce-time', '2006-01-02T15:04:05' || coalesce(rtrim(to_char(occurred_at, '.US'), '.0'), '.999999999') || 'Z')) h (name, value);
            if size > 61440 then
                problems := array[format('headers take %s bytes on the wire, more than the limit of 61440', size)];
            elsif size + length(payload) > outbox_state.max_payload - reserve then
                problems := array[format('payload takes %s bytes with its headers, more than the limit of %s (the server''s max_payload %s less %s)',
                    size + length(payload), outbox_state.max_payload - reserve, outbox_state.max_payload, reserve)];
            end if;
        end if;
    end if;
    if cardinality(problems) > 0 then
        raise invalid_parameter_value using message = 'outbox: event refused: mesh: ' || array_to_string(problems, E'\nmesh: ');
    end if;

    -- No event may be handled before its transaction is on disk.
    if current_setting('synchronous_commit') = 'off' and current_setting('jetmesh.synchronous_commit', true) is distinct from 'off' then
        perform set_config('synchronous_commit', 'local', true);
    end if;
    if not_before is null then
        insert into {{schema}}.topic_event (id, event_type, aggregate_type, aggregate_id, idempotency_key, payload, content_type, headers, trace_id, max_retries, occurred_at)
        values (id, event_type, aggregate_type, aggregate_id, idempotency_key, payload, content_type, headers, trace_id, max_retries, occurred_at)
        on conflict do nothing;
        if found then
            if outbox_state.relay_asleep and current_setting('jetmesh.notify', true) is distinct from 'off' then
                perform pg_notify(btrim('{{schema}}', '"') || '_outbox', 'published');
            end if;
            return jsonb_build_object('id', id, 'existed', false, 'differs', false);
        end if;
    end if;

    -- Planned each time: a plan cached while the table was empty would read all of it.
    execute 'select * from {{schema}}.topic_event' || by_key_or_id into known using idempotency_key, id;
    if known.id is null and not_before is not null then
        insert into {{schema}}.topic_scheduled (id, not_before, event_type, aggregate_type, aggregate_id, idempotency_key, payload, content_type, headers,
            trace_id, max_retries, occurred_at)
        values (id, not_before, event_type, aggregate_type, aggregate_id, idempotency_key, payload, content_type, headers, trace_id, max_retries, occurred_at)
        on conflict do nothing;
        if found then
            return jsonb_build_object('id', id, 'existed', false, 'differs', false);
        end if;
        execute 'select * from {{schema}}.topic_scheduled' || by_key_or_id into known using idempotency_key, id;
    end if;
    if known.id is null then
        raise serialization_failure using message = 'outbox: the event was not published: an event with its key was purged or left the schedule '
            'just now: publish it again';
    elsif known.event_type <> event_type then
        raise unique_violation using message = format(
            'outbox: the event of type %s was not published: its %s belongs to an event of type %s: %s', event_type,
            case when known.idempotency_key = idempotency_key then 'idempotency key "' || idempotency_key || '"' else 'id ' || id end,
            known.event_type,
            case when known.idempotency_key = idempotency_key then 'give each event a key of its own, with the type in it'
                else 'leave the id out, and the event gets a new one' end);
    end if;
    return jsonb_build_object('id', known.id, 'existed', true, 'differs',
        (known.aggregate_type, known.aggregate_id, known.content_type, known.payload) <> (aggregate_type, aggregate_id, content_type, payload));
end $$;

-- The same for a payload of text, json or jsonb. Postgres takes a parameter without a type as text.
do $$
declare
    payload_type text;
begin
    foreach payload_type in array array['text', 'json', 'jsonb'] loop
        execute format($create$
            create or replace function {{schema}}.publish(
                event_type text, aggregate_type text, aggregate_id text, payload %s,
                idempotency_key text default null, headers jsonb default null, content_type text default null,
                trace_id text default null, traceparent text default null, tracestate text default null,
                max_retries integer default null, occurred_at timestamptz default null, id uuid default null, not_before timestamptz default null
            ) returns jsonb language sql as $body$
                select {{schema}}.publish($1, $2, $3, convert_to($4::text, 'UTF8'), $5, $6, $7, $8, $9, $10, $11, $12, $13, $14)
            $body$
        $create$, payload_type);
    end loop;
end $$;
