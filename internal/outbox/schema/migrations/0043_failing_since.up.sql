-- An event that fails again after a replay keeps the time of its first failure.
do $$
declare
    body constant text := $body$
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
            new.status = 'skipped', coalesce(new.tracked_status = 'redeliver', false) and new.next_retry_at is not null, new.next_retry_at,
            -- A replay has deleted the row that had the time of the first failure.
            least(new.updated_at, (select min(a.started_at + a.duration_ms * interval '1 ms') from {{schema}}.outbox_attempt a
                where new.generation > 0 and a.event_id = new.id and a.generation < new.generation and a.error_code <> '')),
            new.updated_at, new.created_at,
            new.consumer, new.event_type, new.aggregate_type, coalesce(new.error_code, ''),
            {{schema}}.error_variant(new.error_message), {{schema}}.error_searchable(new.error_message))
        on conflict (seq) do update set fingerprint = excluded.fingerprint, skipped = excluded.skipped, postponed = excluded.postponed,
            next_retry_at = excluded.next_retry_at, failed_at = excluded.failed_at, error_code = excluded.error_code,
            variant = excluded.variant, error_text = excluded.error_text;
    elsif new.error_message is distinct from old.error_message then -- an erasure
        update {{schema}}.failure set error_text = {{schema}}.error_searchable(new.error_message) where seq = new.seq;
    end if;
    return null;
end $body$;

    f constant regprocedure := '{{schema}}.follow_failure()';
    creator constant regrole := (select proowner from pg_proc where oid = f);
begin
    if not pg_has_role(creator, 'usage') then
        raise insufficient_privilege using message = format(
            'role %s owns follow_failure() in schema {{schema}}: migrate as that role, or give the function to %I', creator, current_user);
    end if;
    if not has_table_privilege(creator, '{{schema}}.outbox_attempt', 'select') then
        raise insufficient_privilege using message = format(
            'role %s owns follow_failure() in schema {{schema}}, which must now read the table outbox_attempt: grant it select on that table', creator);
    end if;
    -- The function's present header has an operator's settings, which a plain "create or replace" would reset.
    execute format('%s as %L', split_part(pg_get_functiondef(f), E'\nAS $', 1), body);
end $$;
