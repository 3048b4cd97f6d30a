-- The text of an error without the parts that differ from event to event: quoted values, mail addresses, and words with a digit.
-- Package errorgroup has the same in Go.
create function {{schema}}.error_pattern(message text) returns text language sql immutable parallel safe as $$
    select regexp_replace(regexp_replace(regexp_replace(regexp_replace(regexp_replace(left(message, 500),
        '"[^"]*"|`[^`]*`', '*', 'g'),
        '(^|[^A-Za-z0-9])''[^'']*''', '\1*', 'g'),
        '[^ \t\n\r<>(),;:]+@[^ \t\n\r<>(),;:]+', '*', 'g'),
        '[A-Za-z0-9_-]*[0-9][A-Za-z0-9_-]*', '*', 'g'),
        '[*]([.:,+/]?[*])+', '*', 'g')
$$;

create function {{schema}}.error_fingerprint(consumer text, event_type text, aggregate_type text, code text, message text)
returns bigint language sql stable parallel safe as $$
    select ('x' || left(encode(sha256(convert_to(concat_ws(e'\n', consumer, event_type, aggregate_type, code, {{schema}}.error_pattern(message)), 'UTF8')), 'hex'), 16))::bit(64)::bigint
$$;

-- Whoever may write the outbox needs no right to the table of failures.
create function {{schema}}.follow_failure() returns trigger language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
declare
    kind text;
begin
    if tg_op = 'UPDATE' and new.status = 'failed' and new.next_retry_at is not null and new.wait_after >= array[new.generation, new.attempt] then
        kind := new.wait_kind;
    end if;
    if tg_op = 'TRUNCATE' then
        delete from {{schema}}.failure;
    elsif tg_op = 'DELETE' then
        delete from {{schema}}.failure where seq = old.seq;
    elsif new.status not in ('failed', 'skipped') then
        delete from {{schema}}.failure where seq = new.seq;
    elsif (new.status, new.generation, new.attempt) is distinct from (old.status, old.generation, old.attempt) then
        insert into {{schema}}.failure as f values (new.seq,
            {{schema}}.error_fingerprint(new.consumer, new.event_type, new.aggregate_type, coalesce(new.error_code, ''), coalesce(new.error_message, '')),
            new.status = 'skipped', coalesce(new.tracked_status = 'redeliver', false) and new.next_retry_at is not null, new.next_retry_at,
            -- A replay has deleted the row that had the time of the first failure.
            least(new.updated_at, (select min(a.started_at + a.duration_ms * interval '1 ms') from {{schema}}.outbox_attempt a
                where new.generation > 0 and a.event_id = new.id and a.generation < new.generation and a.error_code <> '')),
            new.updated_at, new.created_at,
            new.consumer, new.event_type, new.aggregate_type, coalesce(new.error_code, ''),
            {{schema}}.error_variant(new.error_message), {{schema}}.error_searchable(new.error_message),
            coalesce(kind in ('postponed', 'cancelled'), false))
        on conflict (seq) do update set fingerprint = excluded.fingerprint, skipped = excluded.skipped, postponed = excluded.postponed,
            next_retry_at = excluded.next_retry_at, failed_at = excluded.failed_at, error_code = excluded.error_code,
            variant = excluded.variant, error_text = excluded.error_text, planned = excluded.planned,
            -- An event that has only been postponed has not been failing.
            first_failed_at = case when f.planned and old.retry_count = 0 and new.retry_count > 0 then excluded.first_failed_at else f.first_failed_at end;
    elsif new.error_message is distinct from old.error_message then -- an erasure
        update {{schema}}.failure set error_text = {{schema}}.error_searchable(new.error_message) where seq = new.seq;
    end if;
    return null;
end $$;
create trigger follow_failure after update on {{schema}}.outbox for each row
    when (old.status in ('failed', 'skipped') or new.status in ('failed', 'skipped')) execute function {{schema}}.follow_failure();
create trigger follow_purge after delete on {{schema}}.outbox for each row
    when (old.status in ('failed', 'skipped')) execute function {{schema}}.follow_failure();
create trigger follow_truncate after truncate on {{schema}}.outbox execute function {{schema}}.follow_failure();

-- The text that a search reads: in lower case, and without the stack of a panic. Package errorgroup has the same in Go.
create function {{schema}}.error_searchable(message text) returns text language sql immutable parallel safe as $$
    select lower(case when message like 'panic: %' then split_part(message, chr(10) || 'goroutine ', 1) else coalesce(message, '') end)
$$;

-- The HTTP, SMTP, SQLSTATE and gRPC codes that error_pattern masks. Package errorgroup has the same in Go.
create function {{schema}}.error_variant(message text) returns text language plpgsql immutable parallel safe as $fn$
declare
    codes text[] := '{}';
    match text[];
    code text;
begin
    for match in select regexp_matches({{schema}}.error_searchable(message) collate "C", '(?:'
        '(?:(?:status|code|http(?:/[0-9.]+)?|smtp|answered)[^a-z0-9/]{1,5}([1-5][0-9][0-9])'
        '|(?:^|: |(?:error|got|returned|response|responded|replied|with) )([45][0-9][0-9]))'
        '(?:[ -]"?([45][.][0-9]{1,3}[.][0-9]{1,3}))?'
        '|sqlstate[^a-z0-9]{1,4}([a-z0-9]{5})'
        '|code = ([a-z0-9]{1,20}) desc|grpc[ _-]?(?:status|code|status code|error)[^a-z0-9]{1,4}([0-9]{1,2})'
        ')(?:$|[][:space:],;:()"''}<-]|[.](?:$|[^0-9]))', 'g') limit 3
    loop
        foreach code in array array_remove(match, null) loop
            if code <> all(codes) then
                codes := codes || code;
            end if;
        end loop;
    end loop;
    return coalesce(nullif(upper(array_to_string(codes, '/') collate "C"), ''), 'none');
end $fn$;
