drop function if exists {{schema}}.reopen_copy(), {{schema}}.return_payloads() cascade;
-- If the log lacks a payload, an erasure has reached it first.
update {{schema}}.outbox o set (payload, content_type, headers) = (
    select coalesce(e.payload, ''), coalesce(e.content_type, 'application/vnd.jetmesh.erased'), case when e.id is null then '{}' else o.headers end
    from (select) one left join {{schema}}.topic_event e on e.event_type = o.event_type and e.position = o.log_position and e.content_type = o.content_type)
where payload is null;
alter table {{schema}}.outbox alter column payload set not null, drop constraint if exists payload_not_null, drop column if exists shares_payload;
alter table {{schema}}.meta drop column if exists keep_payloads;

do $$
declare
    body constant text := $body$
#variable_conflict use_variable
declare
    reserve constant integer := 4096; -- of max_payload, for the headers of replays and dead letters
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
        case when consumer is null or consumer !~ '^[A-Za-z0-9_-]+$' or length(consumer) > 64
            then 'consumer must be 1 to 64 of A-Z a-z 0-9 _ -, not ' || {{schema}}.write_quote(consumer, 80) end,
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
        case when traceparent ~ '[^ -~]|^ | $'
            then 'traceParent must be printable ASCII without outer white space, not ' || {{schema}}.write_quote(traceparent, 80) end,
        case when tracestate ~ '[^ -~]|^ | $'
            then 'traceState must be printable ASCII without outer white space, not ' || {{schema}}.write_quote(tracestate, 80) end
    ] || {{schema}}.write_header_problems(headers) || {{schema}}.write_payload_problem(payload, content_type), null);

    select m.max_payload, m.relay_asleep into outbox_state from {{schema}}.writer_state() m;
    if not found then
        raise object_not_in_prerequisite_state using message = 'outbox: schema {{schema}} has no row in its table meta: run `jetmesh migrate up`';
    end if;

    if cardinality(problems) = 0 then
        max_retries := case max_retries when 0 then null when -1 then 0 else max_retries end;
        headers := headers || jsonb_strip_nulls(jsonb_build_object('traceparent', traceparent, 'tracestate', tracestate));
        -- Most events are far below both limits, and need no exact count. The mesh's own headers take less than 4096 bytes.
        if 4096 + 3 * octet_length(headers::text) > least(61440, outbox_state.max_payload - reserve - length(payload)) then
            select 12 + sum({{schema}}.write_header_size(h.name, h.value))
                + (select coalesce(sum(length(u.key) + 4 + length(convert_to(u.value, 'UTF8'))), 0) from jsonb_each_text(headers) u)
            into size
            from (values ('Nats-Msg-Id', coalesce(idempotency_key, id::text)), ('ce-specversion', '1.0'), ('ce-id', id::text), ('ce-source', id::text),
                ('ce-type', event_type), ('ce-subject', aggregate_id), ('ce-datacontenttype', content_type), ('ce-consumer', consumer),
                ('ce-aggregatetype', aggregate_type), ('ce-idempotencykey', idempotency_key), ('ce-traceid', trace_id), ('ce-maxretries', max_retries::text),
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

    -- The transaction must have its id before the row draws its number. Otherwise the relay may give the number up as rolled back.
    perform pg_current_xact_id();
    -- No event may be handled before its transaction is on disk.
    if current_setting('synchronous_commit') = 'off' and current_setting('jetmesh.synchronous_commit', true) is distinct from 'off' then
        perform set_config('synchronous_commit', 'local', true);
    end if;
    insert into {{schema}}.outbox (id, consumer, event_type, aggregate_type, aggregate_id, idempotency_key, payload, content_type, headers, trace_id, max_retries, occurred_at)
    values (id, consumer, event_type, aggregate_type, aggregate_id, idempotency_key, payload, content_type, headers, trace_id, max_retries, occurred_at)
    on conflict do nothing;
    if found then
        if outbox_state.relay_asleep and current_setting('jetmesh.notify', true) is distinct from 'off' then
            perform pg_notify(btrim('{{schema}}', '"') || '_outbox', '');
        end if;
        return jsonb_build_object('id', id, 'existed', false, 'differs', false);
    end if;

    -- Planned each time: a plan cached while the table was empty would read all of it.
    execute 'select * from {{schema}}.outbox where idempotency_key = $1 or id = $2 order by idempotency_key = $1 desc nulls last limit 1'
        into known using idempotency_key, id;
    if known.id is null then
        raise serialization_failure using message = 'outbox: the event was not written: an event with its key was purged just now, '
            'or the numbers of {{schema}}.outbox began anew, which the relay repairs within 30 s: write it again';
    elsif (known.consumer, known.event_type) <> (consumer, event_type) then
        raise unique_violation using message = format(
            'outbox: the event for consumer %s, type %s, was not written: its %s belongs to an event for consumer %s, type %s: %s', consumer, event_type,
            case when known.idempotency_key = idempotency_key then 'idempotency key "' || idempotency_key || '"' else 'id ' || id end,
            known.consumer, known.event_type,
            case when known.idempotency_key = idempotency_key then 'give each event a key of its own, with the consumer and the type in it'
                else 'leave the id out, and the event gets a new one' end);
    end if;
    if nullif(known.headers ->> 'tenant', '') <> nullif(headers ->> 'tenant', '')
        or known.content_type = 'application/vnd.jetmesh.erased' and headers ->> 'tenant' <> '' and (known.aggregate_type, known.aggregate_id) <> (aggregate_type, aggregate_id)
    then
        raise unique_violation using message = 'outbox: the event was not stored: its idempotency key or id belongs to an event of another tenant: put the tenant into the key';
    end if;
    return jsonb_build_object('id', known.id, 'existed', true, 'differs',
        (known.aggregate_type, known.aggregate_id, known.content_type, known.payload) <> (aggregate_type, aggregate_id, content_type, payload));
end $body$;

    f constant regprocedure := '{{schema}}.write(text, text, text, text, bytea, text, jsonb, text, text, text, text, integer, timestamptz, uuid)';
    creator constant regrole := (select proowner from pg_proc where oid = f);
begin
    if not pg_has_role(creator, 'usage') then
        raise insufficient_privilege using message = format(
            'role %s owns write() in schema {{schema}}: migrate as that role, or give the function to %I', creator, current_user);
    end if;
    -- The function's present header has an operator's settings, which a plain "create or replace" would reset.
    execute format('%s as %L', split_part(pg_get_functiondef(f), E'\nAS $', 1), body);
end $$;
