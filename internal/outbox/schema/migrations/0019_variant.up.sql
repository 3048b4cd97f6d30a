-- The trigger fills both columns, so failures that an older relay records have them too.

-- The text that a search reads: in lower case, and without the stack of a panic. Package errorgroup has the same in Go.
create or replace function {{schema}}.error_searchable(message text) returns text language sql immutable parallel safe as $$
    select lower(case when message like 'panic: %' then split_part(message, chr(10) || 'goroutine ', 1) else coalesce(message, '') end)
$$;

-- The HTTP, SMTP, SQLSTATE and gRPC codes that error_pattern masks. Package errorgroup has the same in Go.
create or replace function {{schema}}.error_variant(message text) returns text language plpgsql immutable parallel safe as $fn$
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

-- error_text is a copy, so that a search does not read the outbox's wide rows. ANALYZE must not sample it: an erasure cannot delete samples.
alter table {{schema}}.failure
    add column if not exists variant    text collate "C" not null default 'none',
    add column if not exists error_text text, -- null until the next migration has filled both
    alter column error_text set statistics 0;

create or replace function {{schema}}.follow_failure() returns trigger language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
begin
    if tg_op = 'TRUNCATE' then
        delete from {{schema}}.failure;
    elsif tg_op = 'DELETE' then
        delete from {{schema}}.failure where seq = old.seq;
    elsif new.status not in ('failed', 'skipped') then
        delete from {{schema}}.failure where seq = new.seq;
    elsif (new.status, new.generation, new.attempt) is distinct from (old.status, old.generation, old.attempt) then
        insert into {{schema}}.failure as f values (new.seq,
            {{schema}}.error_fingerprint(new.consumer, new.event_type, new.aggregate_type, coalesce(new.error_code, ''), coalesce(new.error_message, '')),
            new.status = 'skipped', coalesce(new.tracked_status = 'redeliver', false) and new.next_retry_at is not null, new.next_retry_at, new.updated_at, new.updated_at, new.created_at,
            new.consumer, new.event_type, new.aggregate_type, coalesce(new.error_code, ''),
            {{schema}}.error_variant(new.error_message), {{schema}}.error_searchable(new.error_message))
        on conflict (seq) do update set fingerprint = excluded.fingerprint, skipped = excluded.skipped, postponed = excluded.postponed,
            next_retry_at = excluded.next_retry_at, failed_at = excluded.failed_at, error_code = excluded.error_code,
            variant = excluded.variant, error_text = excluded.error_text;
    elsif new.error_message is distinct from old.error_message then -- an erasure
        update {{schema}}.failure set error_text = {{schema}}.error_searchable(new.error_message) where seq = new.seq;
    end if;
    return null;
end $$;
