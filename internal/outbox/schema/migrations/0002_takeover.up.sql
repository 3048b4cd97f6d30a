-- Which relay works, by a lease instead of a session's lock, and an inbox for handlers.

alter table {{schema}}.meta
    -- Whoever holds the lease works. Each holder has an epoch of its own, and what a former one
    -- still writes names another epoch and changes nothing.
    add column lease_holder   text,
    add column lease_epoch    bigint not null default 0,
    add column lease_until    timestamptz,
    -- When the events stream was created that stream_seq counts in.
    add column stream_created timestamptz;

-- Begins every write of a relay: one that lost its lease writes nothing.
create function {{schema}}.fence(epoch bigint) returns void language plpgsql as $$
begin
    if epoch <> (select lease_epoch from {{schema}}.meta) then
        raise exception 'another relay has taken over' using errcode = 'JM001';
    end if;
end $$;

-- What a handler has done, in the handler's own transaction: see Once.
create table {{schema}}.inbox (
    subscription text not null,
    consumer     text not null,
    event_type   text not null,
    key          text not null, -- the idempotency key; where there is none, # and the event's id
    event_id     text not null,
    handled_at   timestamptz not null default now(),
    primary key (subscription, consumer, event_type, key)
);
create index inbox_handled_at on {{schema}}.inbox (handled_at);
