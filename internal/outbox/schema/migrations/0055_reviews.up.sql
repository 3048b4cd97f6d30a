-- A relay tells by this time whether the database went back before `jetmesh recover` last ran, or after that.
alter table {{schema}}.meta add column if not exists reviewed_at timestamptz;

-- A fence keeps its note's digest, so that another action under its key is a clash.
create or replace function {{schema}}.note_to_fence(subscription text, consumer text, event_type text, keys text[], event_id text, fence text, generation bigint)
returns boolean language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
begin
    if not has_any_column_privilege(coalesce(nullif(current_setting('role'), 'none'), session_user::text), '{{schema}}.inbox', 'insert') then
        raise insufficient_privilege using message = 'permission denied for table inbox';
    end if;
    update {{schema}}.inbox i set key = fence, aggregate = generation, handled_at = clock_timestamp()
    where (i.subscription, i.consumer, i.event_type) = (note_to_fence.subscription, note_to_fence.consumer, note_to_fence.event_type)
        and i.key = any(keys) and i.event_id = lower(note_to_fence.event_id) and i.handled_at = now();
    return found;
end $$;

-- A handler that runs again after a restore may give its aggregate another id. So one outbox, cause and tenant make a
-- repeat. A digest has the cause in bits 26 to 51, and the outbox above them. The lower half of aggregate is the tenant.
create or replace function {{schema}}.second_note() returns trigger language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
begin
    perform from {{schema}}.inbox i
    where (i.subscription, i.consumer, i.event_type, i.key) = (new.subscription, new.consumer, new.event_type, regexp_replace(new.key, '#[^#]*$', ''))
        and i.aggregate not in (new.aggregate, new.aggregate >> 32 << 32) and i.aggregate >> 32 << 32 <> new.aggregate
        and (i.digest >> 26 = new.digest >> 26 and (i.digest >> 26) & 67108863 <> 0
            and i.aggregate & 4294967295 = new.aggregate & 4294967295) is not true;
    if not found then
        return null;
    end if;
    return new;
end $$;
