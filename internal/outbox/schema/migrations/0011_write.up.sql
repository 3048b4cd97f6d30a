-- write() is outbox.Write for services in other languages. The write_* functions are its private parts; they mirror the checks in
-- mesh/event.go and mesh/key.go and the sizes in mesh/wire.go. A *_problem function returns null if the value is valid.

create or replace function {{schema}}.write_quote(value text, most integer) returns text language sql stable as $$
    select to_json(left(coalesce(value, ''), most))::text
$$;

-- C0, DEL, C1 and Unicode's line separators. It matches UTF-8 bytes, so the database's encoding and locale do not matter.
create or replace function {{schema}}.write_has_control(value text) returns boolean language sql stable as $$
    select value ~ '[^ -~]' and encode(convert_to(value, 'UTF8'), 'hex') ~ '^(?:..)*(?:[01].|7f|c2[89].|e280a[89])'
$$;

create or replace function {{schema}}.write_text_problem(field text, value text, most integer) returns text language plpgsql stable as $$
declare
    size integer := coalesce(length(convert_to(value, 'UTF8')), 0);
begin
    if size = 0 then
        return field || ' is empty';
    elsif size > most then
        return format('%s has %s bytes, more than the limit of %s', field, size, most);
    elsif {{schema}}.write_has_control(value) then
        return field || ' holds a control character: ' || {{schema}}.write_quote(value, 80);
    end if;
    return null;
end $$;

create or replace function {{schema}}.write_key_problem(key text) returns text language plpgsql stable as $$
declare
    bad text := substring(key from '[^A-Za-z0-9._@/:-]');
    reason text;
begin
    if bad is not null then
        reason := format('holds U+%s%s; allowed are ASCII letters, digits and any of "._@/-:"',
            upper(lpad(to_hex(ascii(bad)), greatest(length(to_hex(ascii(bad))), 4), '0')),
            case when not {{schema}}.write_has_control(bad) then ' ''' || bad || '''' end);
    elsif length(key) > 128 then
        reason := format('is %s characters long, allowed are 128', length(key));
    else
        return null;
    end if;
    return format('idempotency key %s%s %s', {{schema}}.write_quote(key, 128), case when length(key) > 128 then '...' end, reason);
end $$;

create or replace function {{schema}}.write_header_problems(headers jsonb) returns text[] language plpgsql stable as $$
declare
    space constant text := '(?:20|c2a0|e19a80|e2808[0-9a]|e280af|e2819f|e38080)'; -- Unicode's white space in UTF-8
    total integer;
begin
    if headers = '{}' then
        return null;
    elsif jsonb_typeof(headers) <> 'object' then
        return array['headers must be a JSON object of strings, not a JSON ' || jsonb_typeof(headers)];
    end if;
    select count(*) into total from jsonb_object_keys(headers);
    if total > 64 then
        return array[format('headers have %s entries, more than the limit of 64', total)];
    end if;
    return array(
        select case when key !~ '^[A-Za-z0-9_.-]+$' or length(key) > 128
            then format('headers have an illegal key %s: 1 to 128 letters, digits, ''-'', ''_'' and ''.''', {{schema}}.write_quote(key, 80))
            else 'headers.' || left(key, 60) || case when length(key) > 60 then '... ' else ' ' end || case
                when lower(key collate "C") ~ '^(?:ce-|nats-|mesh-|(?:traceparent|tracestate|content-type)$)' then 'is a header of the mesh itself'
                when row_number() over (partition by lower(key collate "C")) > 1 then 'stands twice, in different case'
                when jsonb_typeof(headers -> key) <> 'string' then 'must be a string, not a JSON ' || jsonb_typeof(headers -> key)
                when {{schema}}.write_has_control(value) then 'holds a control character'
                when encode(convert_to(value, 'UTF8'), 'hex') ~ ('^' || space || '|' || space || '$')
                    then 'begins or ends with white space, which headers do not keep'
            end
        end
        from jsonb_each_text(headers));
end $$;

create or replace function {{schema}}.write_payload_problem(payload bytea, content_type text) returns text language plpgsql stable as $$
declare
    token constant text := '[A-Za-z0-9!#$%&''*+.^_`{|}~-]+';
    media text := content_type;
    problem text;
    parsed json;
begin
    if content_type <> 'application/json' then
        problem := {{schema}}.write_text_problem('contentType', content_type, 128);
        if problem is not null then
            return problem;
        elsif content_type !~ format(E'^ *%1$s/%1$s *(?:; *%1$s *= *(?:%1$s|"(?:[^"\\\\]|\\\\.)*") *)*(?:; *)?$', token) then
            return 'contentType is no media type: ' || {{schema}}.write_quote(content_type, 60);
        end if;
        media := lower(btrim(split_part(content_type, ';', 1)) collate "C");
        if media <> 'application/json' and media not like '%+json' then
            return null;
        end if;
    end if;
    if length(payload) = 0 then
        return format('payload is missing: content type %s demands JSON, null at least', media);
    end if;
    begin
        -- Only the syntax counts, as in Go: read as Latin-1, any byte may stand in a string.
        parsed := convert_from(payload, case getdatabaseencoding() when 'UTF8' then 'LATIN1' else 'UTF8' end)::json;
    exception when data_exception or statement_too_complex then
        return format('payload is not valid JSON, which content type %s demands', media);
    end;
    return null;
end $$;

-- The bytes of one ce- header line, whose value is percent-encoded.
create or replace function {{schema}}.write_header_size(name text, value text) returns integer language sql stable as $$
    select coalesce(length(name) + 4 + length(convert_to(value, 'UTF8'))
        + 2 * length(convert_to(regexp_replace(value, '[!#$&-~]+', '', 'g'), 'UTF8')), 0)
$$;

-- It returns jsonb, not a record: "select (write(...)).*" would write one event for each column of a record.
create or replace function {{schema}}.write(
    consumer text, event_type text, aggregate_type text, aggregate_id text, payload bytea,
    idempotency_key text default null, headers jsonb default null, content_type text default null,
    trace_id text default null, traceparent text default null, tracestate text default null,
    max_retries integer default null, occurred_at timestamptz default null, id uuid default null
) returns jsonb language plpgsql as $$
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
            create or replace function {{schema}}.write(
                consumer text, event_type text, aggregate_type text, aggregate_id text, payload %s,
                idempotency_key text default null, headers jsonb default null, content_type text default null,
                trace_id text default null, traceparent text default null, tracestate text default null,
                max_retries integer default null, occurred_at timestamptz default null, id uuid default null
            ) returns jsonb language sql as $body$
                select {{schema}}.write($1, $2, $3, $4, convert_to($5::text, 'UTF8'), $6, $7, $8, $9, $10, $11, $12, $13, $14)
            $body$
        $create$, payload_type);
    end loop;
end $$;
