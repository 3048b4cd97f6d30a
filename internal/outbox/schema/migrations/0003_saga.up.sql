-- Sagas: their decision, their steps, and the barrier of participants.

-- The outcome of a saga is decided by the first conditional update of this row: in the business transaction (committed), or by
-- whoever settles it (aborting).
create table {{schema}}.saga (
    id         uuid primary key, -- version 7: sorts by time
    name       text not null,
    outcome    text not null default 'running'
               check (outcome in ('running', 'committed', 'aborting', 'compensated', 'dead')),
    epoch      bigint not null default 1, -- raised by whoever takes it over
    owner      text not null,             -- '': nobody works on it
    due_at     timestamptz not null,      -- from when on a relay may take it: the end of the lease, or the next pass
    attempts   integer not null default 0, -- passes of relays, counted when they begin
    cause      text,
    trace_id   text not null,
    created_at timestamptz not null default now(),
    updated_at timestamptz not null default now(),
    settled_at timestamptz
);
-- Committed sagas, nearly all of them, leave every index but the first and the last.
create index saga_due on {{schema}}.saga (due_at) where outcome in ('running', 'aborting');
create index saga_outcome on {{schema}}.saga (outcome, id) where outcome <> 'committed';
create index saga_trace on {{schema}}.saga (trace_id);

create table {{schema}}.saga_step (
    saga_id    uuid not null,
    seq        integer not null,
    code       text not null,
    state      text not null check (state in ('PENDING', 'EXECUTED', 'NOT_APPLIED', 'COMPENSATING', 'COMPENSATED', 'CONFIRMED', 'FAILED', 'DEAD', 'SKIPPED')),
    request    json not null,
    result     json, -- null: the outcome of the call is unknown
    attempts   integer not null default 0, -- compensations, counted when they begin
    error      text,
    created_at timestamptz not null default now(),
    updated_at timestamptz not null default now(),
    primary key (saga_id, seq)
);

-- What a participant was asked to do: see saga.Barrier. A participant may have this table alone.
create table if not exists {{schema}}.barrier (
    key        text not null,
    op         text not null check (op in ('forward', 'compensate')),
    by         text not null check (by in ('forward', 'compensate')), -- who made the row
    created_at timestamptz not null default now(),
    primary key (key, op)
);
create index if not exists barrier_created_at on {{schema}}.barrier (created_at);
