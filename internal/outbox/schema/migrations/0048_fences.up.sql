-- A fence is a row of the inbox which says that OnExhausted has committed for an action. Its column aggregate has the event's
-- generation. This turns the note that the caller's transaction has inserted into a fence, and reports whether it found that note.
create or replace function {{schema}}.note_to_fence(subscription text, consumer text, event_type text, keys text[], event_id text, fence text, generation bigint)
returns boolean language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
begin
    if not has_any_column_privilege(coalesce(nullif(current_setting('role'), 'none'), session_user::text), '{{schema}}.inbox', 'insert') then
        raise insufficient_privilege using message = 'permission denied for table inbox';
    end if;
    update {{schema}}.inbox i set key = fence, aggregate = generation, digest = null, handled_at = clock_timestamp()
    where (i.subscription, i.consumer, i.event_type) = (note_to_fence.subscription, note_to_fence.consumer, note_to_fence.event_type)
        and i.key = any(keys) and i.event_id = lower(note_to_fence.event_id) and i.handled_at = now();
    return found;
end $$;

-- It looks up a list of fences, removes those that are older than their event's replay, and returns the places of the others,
-- from 0. The caller has inserted the events' notes, so no fence can appear meanwhile. Generations compare only within one event,
-- and a restore may lower them. So the times decide wherever the generations do not.
create or replace function {{schema}}.pass_fences(subscription text, consumer text, wanted json) returns integer[]
language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
declare
    standing integer[] := '{}';
    w record;
    probe tid;
    fence record;
begin
    if not has_any_column_privilege(coalesce(nullif(current_setting('role'), 'none'), session_user::text), '{{schema}}.inbox', 'insert') then
        raise insufficient_privilege using message = 'permission denied for table inbox';
    end if;
    for w in
        select place - 1 as place, f ->> 'type' as type, f ->> 'key' as key, lower(f ->> 'id') as id, (f ->> 'replayedIn')::bigint as replayed_in,
            clock_timestamp() - (f ->> 'replayAge')::float8 * interval '1 s' as replayed_at
        from json_array_elements(wanted) with ordinality list (f, place) where starts_with(f ->> 'key', '#fence:')
    loop
        if current_setting('transaction_isolation') <> 'read committed' then
            -- The snapshot may be older than the fence, and then this insert fails.
            insert into {{schema}}.inbox (subscription, consumer, event_type, key, event_id)
            values (pass_fences.subscription, pass_fences.consumer, w.type, w.key, w.id) on conflict do nothing returning ctid into probe;
            if found then
                delete from {{schema}}.inbox i where i.ctid = probe;
                continue;
            end if;
        end if;
        select i.event_id, i.aggregate as generation, i.handled_at into fence from {{schema}}.inbox i
        where (i.subscription, i.consumer, i.event_type, i.key) = (pass_fences.subscription, pass_fences.consumer, w.type, w.key);
        continue when not found;
        if (case when fence.event_id = w.id and fence.generation <= w.replayed_in then fence.generation < w.replayed_in else fence.handled_at < w.replayed_at end) then
            delete from {{schema}}.inbox i
            where (i.subscription, i.consumer, i.event_type, i.key) = (pass_fences.subscription, pass_fences.consumer, w.type, w.key);
        else
            standing := standing || w.place::integer;
        end if;
    end loop;
    return standing;
end $$;

grant execute on function {{schema}}.note_to_fence(text, text, text, text[], text, text, bigint), {{schema}}.pass_fences(text, text, json) to public;
