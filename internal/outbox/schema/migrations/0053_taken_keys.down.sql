do $$
declare
    write_body constant text := $body$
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
    if known.payload is null then -- only this case needs a grant on the log
        execute 'select coalesce(o.payload, (select payload from {{schema}}.topic_event where event_type = o.event_type and position = o.log_position), '''')
            from {{schema}}.outbox o where id = $1' into known.payload using known.id;
    end if;
    return jsonb_build_object('id', known.id, 'existed', true, 'differs',
        (known.aggregate_type, known.aggregate_id, known.content_type, known.payload) <> (aggregate_type, aggregate_id, content_type, payload));
end $body$;

    publish_body constant text := $body$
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
    perform pg_current_xact_id(); if not_before is null then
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
    if nullif(known.headers ->> 'tenant', '') <> nullif(headers ->> 'tenant', '')
        or known.content_type = 'application/vnd.jetmesh.erased' and headers ->> 'tenant' <> '' and (known.aggregate_type, known.aggregate_id) <> (aggregate_type, aggregate_id)
    then
        raise unique_violation using message = 'outbox: the event was not stored: its idempotency key or id belongs to an event of another tenant: put the tenant into the key';
    end if;
    return jsonb_build_object('id', known.id, 'existed', true, 'differs',
        (known.aggregate_type, known.aggregate_id, known.content_type, known.payload) <> (aggregate_type, aggregate_id, content_type, payload));
end $body$;

    schedule_body constant text := $body$
declare
    result jsonb;
    e record;
    known record;
begin
    -- write() checks and completes the event. Its row is read, then rolled back.
    begin
        result := {{schema}}.write($2, $3, $4, $5, $6, $7, $8, $9, $10, $11, $12, $13, $14, $15);
        if result -> 'existed' then
            return result;
        end if;
        execute 'select * from {{schema}}.outbox where id = $1' into e using (result ->> 'id')::uuid;
        raise sqlstate 'JM013';
    exception when sqlstate 'JM013' then
    end;
    insert into {{schema}}.scheduled values (e.id, $1, e.consumer, e.event_type, e.aggregate_type, e.aggregate_id, e.idempotency_key,
        e.payload, e.content_type, e.headers, e.trace_id, e.max_retries, e.occurred_at) on conflict do nothing;
    if found then
        return result;
    end if;
    execute 'select * from {{schema}}.scheduled where idempotency_key = $1 or id = $2' into known using e.idempotency_key, e.id;
    if known.id is null then
        raise serialization_failure using message = 'outbox: an event with this key left the schedule just now: schedule it again';
    elsif (known.consumer, known.event_type) <> (e.consumer, e.event_type) then
        raise unique_violation using message = format('outbox: the event was not scheduled: its idempotency key or id belongs to an event '
            'for consumer %s, type %s: give each event a key of its own', known.consumer, known.event_type);
    end if;
    if nullif(known.headers ->> 'tenant', '') <> nullif(headers ->> 'tenant', '')
        or known.content_type = 'application/vnd.jetmesh.erased' and headers ->> 'tenant' <> '' and (known.aggregate_type, known.aggregate_id) <> (aggregate_type, aggregate_id)
    then
        raise unique_violation using message = 'outbox: the event was not stored: its idempotency key or id belongs to an event of another tenant: put the tenant into the key';
    end if;
    return jsonb_build_object('id', known.id, 'existed', true, 'differs',
        (known.aggregate_type, known.aggregate_id, known.content_type, known.payload) <> (e.aggregate_type, e.aggregate_id, e.content_type, e.payload));
end $body$;

    debounce_body constant text := $body$
declare
    fresh_key text := 'debounce:' || gen_random_uuid();
    problem text;
    e record;
    waiting uuid;
begin
    key := nullif(key, '');
    at_most := coalesce(at_most, 10 * quiet);
    consumer := nullif(consumer, '');
    e := {{schema}}.checked_event(consumer, event_type, aggregate_type, aggregate_id, payload, headers, content_type, trace_id, traceparent, tracestate,
        max_retries, fresh_key);
    problem := case when (quiet between '1 ms' and '1000 hours') is not true then 'quiet must be between 1 ms and 1000 hours'
        when at_most not between quiet and '10000 hours' then 'at_most must be between quiet and 10000 hours'
        when key is not null then {{schema}}.write_text_problem('key', key, 255) end;
    if problem is not null then
        raise invalid_parameter_value using message = 'outbox: event refused: ' || problem;
    end if;
    key := coalesce(key, aggregate_type || chr(31) || aggregate_id
        || coalesce(chr(31) || encode(sha256(convert_to(nullif(e.headers ->> 'tenant', ''), 'UTF8')), 'hex'), ''));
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
end $body$;

    debounce_keyed_body constant text := $body$
declare
    shorter text[] := array_remove(array[new.aggregate_id, new.aggregate_type || chr(31) || new.aggregate_id], new.debounce_key);
    waiting text;
begin
    if tg_op = 'UPDATE' then
        new.debounce_former_key := old.debounce_key;
        return new;
    elsif tg_table_name = 'scheduled' then
        select debounce_key into waiting from {{schema}}.scheduled
        where debounce_key = any(shorter) and event_type = new.event_type and consumer = new.consumer
            and aggregate_type = new.aggregate_type and aggregate_id = new.aggregate_id
            and (headers ->> 'tenant' is null or headers ->> 'tenant' = new.headers ->> 'tenant') for update;
    else
        select debounce_key into waiting from {{schema}}.topic_scheduled
        where debounce_key = any(shorter) and event_type = new.event_type
            and aggregate_type = new.aggregate_type and aggregate_id = new.aggregate_id
            and (headers ->> 'tenant' is null or headers ->> 'tenant' = new.headers ->> 'tenant') for update;
    end if;
    new.debounce_key := coalesce(waiting, new.debounce_key);
    return new;
end $body$;

    cancel_debounced_body constant text := $body$
declare
    place text := '{{schema}}.topic_scheduled';
    named text := 'event_type = $2';
    problem text := {{schema}}.write_text_problem('event_type', event_type, 255);
    seen uuid[];
    cancelled integer;
    kept uuid;
begin
    if consumer <> '' then
        place := '{{schema}}.scheduled';
        named := named || ' and consumer = $1';
    end if;
    if key <> '' then
        problem := coalesce(problem, {{schema}}.write_text_problem('key', key, 255));
        named := named || ' and (debounce_key = $5 or debounce_former_key = $5)';
    else
        problem := coalesce(problem, {{schema}}.write_text_problem('aggregate_type', aggregate_type, 255),
            {{schema}}.write_text_problem('aggregate_id', aggregate_id, 255));
        named := named || ' and aggregate_type = $3 and aggregate_id = $4 and debounce_until is not null'
            || $tenant$ and (headers ->> 'tenant' = nullif($6, '')) is not false$tenant$;
    end if;
    if problem is not null then
        raise invalid_parameter_value using message = 'outbox: cancel refused: ' || problem;
    end if;
    -- A policy makes a delete skip rows without an error. So look for rows that outlast it.
    execute format('with gone as (delete from %1$s where %2$s returning 1) select count(*), array(select id from %1$s where %2$s) from gone', place, named)
        into cancelled, seen using consumer, event_type, aggregate_type, aggregate_id, key, tenant;
    if cardinality(seen) > cancelled then
        execute format('select id from %s where %s and id = any($7)', place, named)
            into kept using consumer, event_type, aggregate_type, aggregate_id, key, tenant, seen;
    end if;
    if kept is not null then
        raise insufficient_privilege using message = format('outbox: event %s is still scheduled: row-level security or a trigger keeps this '
            'database user from deleting it: give the user a policy for delete on %s', kept, place);
    end if;
    return cancelled;
end $body$;

    f record;
begin
    for f in
        select p.proname, p.proowner::regrole as creator, pg_get_functiondef(p.oid) as definition, whole.body
        from (values
            ('{{schema}}.write(text, text, text, text, bytea, text, jsonb, text, text, text, text, integer, timestamptz, uuid)', write_body),
            ('{{schema}}.publish(text, text, text, bytea, text, jsonb, text, text, text, text, integer, timestamptz, uuid, timestamptz)', publish_body),
            ('{{schema}}.schedule(timestamptz, text, text, text, text, bytea, text, jsonb, text, text, text, text, integer, timestamptz, uuid)', schedule_body),
            ('{{schema}}.schedule(timestamptz, text, text, text, text, text, text, jsonb, text, text, text, text, integer, timestamptz, uuid)', schedule_body),
            ('{{schema}}.schedule(timestamptz, text, text, text, text, json, text, jsonb, text, text, text, text, integer, timestamptz, uuid)', schedule_body),
            ('{{schema}}.schedule(timestamptz, text, text, text, text, jsonb, text, jsonb, text, text, text, text, integer, timestamptz, uuid)', schedule_body),
            ('{{schema}}.debounce(interval, text, text, text, text, bytea, interval, text, jsonb, text, text, text, text, integer)', debounce_body),
            ('{{schema}}.debounce_keyed()', debounce_keyed_body),
            ('{{schema}}.cancel_debounced(text, text, text, text, text, text)', cancel_debounced_body)
        ) whole (signature, body)
            join pg_proc p on p.oid = to_regprocedure(whole.signature)
            join pg_language l on l.oid = p.prolang
        where p.prosrc <> whole.body and l.lanname = 'plpgsql' -- one in another language is an operator's own
    loop
        if not pg_has_role(f.creator, 'usage') then
            raise insufficient_privilege using message = format(
                'role %s owns %s() in schema {{schema}}: migrate as that role, or give the function to %I', f.creator, f.proname, current_user);
        end if;
        -- The function's present header has an operator's settings, which a plain "create or replace" would reset.
        execute format('%s as %L', split_part(f.definition, E'\nAS $', 1), f.body);
    end loop;
end $$;
