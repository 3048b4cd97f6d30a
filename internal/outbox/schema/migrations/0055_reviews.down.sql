alter table {{schema}}.meta drop column if exists reviewed_at;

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

create or replace function {{schema}}.second_note() returns trigger language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
begin
    perform from {{schema}}.inbox i
    where (i.subscription, i.consumer, i.event_type, i.key) = (new.subscription, new.consumer, new.event_type, regexp_replace(new.key, '#[^#]*$', ''))
        and i.aggregate not in (new.aggregate, new.aggregate >> 32 << 32) and i.aggregate >> 32 << 32 <> new.aggregate;
    if not found then
        return null;
    end if;
    return new;
end $$;
