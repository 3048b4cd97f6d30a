-- One row about the outbox itself.
create table {{schema}}.meta (
    only_row         boolean primary key default true check (only_row),
    -- Made here, not configured, so that no outbox can take another's outcomes.
    source_id        uuid not null default gen_random_uuid(),
    -- The database it was made for. In a copy of the database (a template, a restored dump) the
    -- relay finds another one, and takes a source id of its own.
    home             text not null,
    -- max_payload of the NATS server, as the relay met it: what Write measures events by.
    max_payload      integer not null default 1048576,
    -- The relay waits for a notification; only then do writers send one.
    relay_asleep     boolean not null default false,
    -- Every row below is settled, or tracked: where a starting relay begins to read.
    relay_low        bigint not null default 0,
    -- The relay that holds the lease works. Each holder has its own epoch, so a former one's writes change nothing.
    lease_holder     text,
    lease_epoch      bigint not null default 0,
    lease_until      timestamptz,
    stream_created   timestamptz, -- when the events stream was created that outbox.stream_seq counts in
    former_sources   uuid[] not null default '{}', -- earlier source ids, whose outcomes still settle rows here
    original_sources uuid[] not null default '{}', -- the source ids of the outbox that this one is a copy of
    commands_bucket  text, -- which bucket of commands outbox.command_ended refers to
    commands_last    bigint, -- the number of the last message that it held
    -- By consumer: the lowest seq that an unowned event may have. It takes the place of an index on outbox.unowned.
    unowned_from     jsonb not null default '{}',
    -- By consumer: a time by which all of its purged events were settled that had been written, not published.
    purged_written   jsonb not null default '{}',
    keep_payloads    text, -- a sharedpayload.Mode; null if no copy has ever shared its payload
    reviewed_at      timestamptz, -- when `jetmesh recover` last listed the vanished events, by the mesh's clock
    retention        interval, -- of settled rows, as the latest relay was configured
    ordered_consumers text[] not null default '{}' -- whose events the relay keeps in order; see package line
) with (fillfactor = 20); -- updated all the time: room for new versions in the one page

-- Each write needs two facts from the row of meta, which the relay updates every second. While an old snapshot is open, the row's
-- versions pile up, and a read visits them all. A sequence has no versions, so a trigger copies both facts into one:
--
--     value / 10^8   until when writers notify, in tenths of a second since 1970
--     value % 10^8   max_payload
--
-- A value below 10^8 says nothing, and writers then read meta. So a restore or a script may reset the sequence.
create sequence {{schema}}.meta_copy;

-- The events.
create table {{schema}}.outbox (
    seq             bigint generated always as identity, -- final at commit; see order.sql
    id              uuid primary key,
    consumer        text not null,
    event_type      text not null,
    aggregate_type  text not null,
    aggregate_id    text not null,
    idempotency_key text,
    payload         bytea, -- null in a handled copy that shares it; see package sharedpayload
    content_type    text not null,
    headers         jsonb not null default '{}' check (jsonb_typeof(headers) = 'object'),
    trace_id        text not null,
    max_retries     integer check (max_retries >= 0),
    status          text not null default 'pending'
                    check (status in ('pending', 'dispatching', 'dispatched', 'failed', 'skipped')),
    -- The status once more, but only of a row that left the fast path: it waits for a durable,
    -- is long under way, failed, or was skipped. Those are found by it.
    tracked_status  text,
    generation      integer not null default 0,
    attempt         integer not null default 0, -- the last one applied, within its generation
    retry_count     integer not null default 0,
    next_retry_at   timestamptz,
    error_code      text,
    error_message   text,
    locked_by       text,
    locked_at       timestamptz,
    started_at      timestamptz,
    duration_ms     double precision,
    stream_seq      bigint,
    duplicate_of    text,
    occurred_at     timestamptz check (isfinite(occurred_at)), -- null: when it was written
    created_at      timestamptz not null default now() check (isfinite(created_at)),
    updated_at      timestamptz not null default now(),
    published_at    timestamptz,
    settled_at      timestamptz,
    command_ended   boolean, -- of a compensation command: unless it has ended, it comes back when JetStream's store is lost
    unowned         boolean, -- true: settled without a message, because its consumer had taps and no owner; false: then handed over to one
    log_position    bigint, -- of a subscriber's copy: the position of its published event
    logged_at       timestamptz, -- and that event's numbered_at
    wait_kind       text, -- why the event waits for another run; see eventstate.Wait
    wait_after      integer[], -- the generation and attempt for which that holds
    shares_payload  boolean, -- true: the log has this copy's payload
    place           bigint, -- in its line; null: its seq
    passed_in       integer, -- the generation in which it was exhausted before its subscriber became ordered, and so holds nothing
    after_published bigint -- it waits for the copies of its aggregate's events below this seq of the log
) with (
    -- Vacuum by what changes, not by what the table has gathered: at the default of 20 % a
    -- table of ten million rows is left alone until two million are dead.
    autovacuum_vacuum_scale_factor = 0.01,
    autovacuum_vacuum_threshold = 5000,
    autovacuum_vacuum_insert_scale_factor = 0.05,
    -- Statistics of a queue are wrong within minutes.
    autovacuum_analyze_scale_factor = 0.02,
    autovacuum_analyze_threshold = 5000,
    -- And do not pause within a run; the table is hot in memory anyway.
    autovacuum_vacuum_cost_delay = 0,
    -- A fast event is updated once in its life. With room left in the page, and no index over a
    -- column that a successful event changes, that update touches no index (HOT). Measured by
    -- plain SQL at a fillfactor of 45, 500 rows a statement, Postgres 15, 2 cores: 130,000 to 180,000 updates/s with 747 bytes of WAL
    -- each, against 22,000 to 28,000 and 1,750 to 1,890 bytes without.
    -- Below 50, a row just under the 2 kB at which TOAST begins would have a page to itself.
    fillfactor = 50,
    -- A payload that still has over 1 kB when compressed leaves the row, and so needs no room for the update.
    toast_tuple_target = 1024
);
alter table {{schema}}.outbox add constraint payload_not_null check (payload is not null or shares_payload is true) not valid;
-- No index may cover status, settled_at or another column that success changes; see above.
create unique index outbox_seq on {{schema}}.outbox (seq);
create unique index outbox_key on {{schema}}.outbox (idempotency_key) where idempotency_key is not null;
create index outbox_consumer on {{schema}}.outbox (consumer, seq);
create index outbox_aggregate on {{schema}}.outbox (aggregate_id, seq);
create index outbox_trace on {{schema}}.outbox (trace_id);
create index outbox_tracked on {{schema}}.outbox (tracked_status, seq) where tracked_status is not null;
create index outbox_tracked_consumer on {{schema}}.outbox (tracked_status, consumer, seq) where tracked_status is not null;
-- The tracked rows of each line, and the lines that have held rows; see package line.
create index outbox_line on {{schema}}.outbox
    (hashtextextended(aggregate_id, hashtextextended(aggregate_type, hashtextextended(consumer, 0))), coalesce(place, seq)) where tracked_status <> 'skipped';
create index outbox_held on {{schema}}.outbox
    (consumer, hashtextextended(aggregate_id, hashtextextended(aggregate_type, hashtextextended(consumer, 0)))) where tracked_status = 'held';
create index outbox_after_published on {{schema}}.outbox (aggregate_id, after_published) where after_published is not null;
-- Migrate builds these after the migrations, without blocking writers.
create index outbox_kind on {{schema}}.outbox (consumer, event_type, aggregate_type, created_at, seq);
create index outbox_created on {{schema}}.outbox (created_at, seq);
create index outbox_tracked_type on {{schema}}.outbox (tracked_status, event_type, seq) where tracked_status is not null;

-- Failed attempts; a success stands in the event's row.
create table {{schema}}.outbox_attempt (
    event_id      uuid not null,
    generation    integer not null,
    attempt       integer not null,
    instance      text not null,
    started_at    timestamptz not null,
    duration_ms   double precision not null,
    error_code    text not null,
    error_message text not null,
    primary key (event_id, generation, attempt)
);

-- What a handler has done, in the handler's own transaction: see Once.
create table {{schema}}.inbox (
    subscription text not null,
    consumer     text not null,
    event_type   text not null,
    key          text not null, -- the idempotency key; where there is none, # and the event's id
    event_id     text not null,
    handled_at   timestamptz not null default now(),
    -- A digest of the event's aggregate. A note with null here stands for every aggregate.
    -- Its lower half is of the tenant, or 0, which stands for every tenant.
    aggregate    bigint,
    -- Of the event's outbox, cause and payload, to tell a repeat from another use of its key. Null without a key, and if unknown.
    digest       bigint,
    primary key (subscription, consumer, event_type, key)
);
create index inbox_handled_at on {{schema}}.inbox (handled_at);

-- One row. Handlers raise its counter after their work, and copy it to NATS. So a lower counter here proves a restore.
create table {{schema}}.mark (
    id        uuid primary key, -- names the copy in NATS
    counter   bigint not null default 0,
    raised_at timestamptz,      -- by the mesh's clock; the database has the effects from before this time
    home      text not null,    -- home() at that time
    server    text,             -- when the server of that time had started
    lost      bigint,           -- the highest counter that this database was found to lack
    losses    json              -- those that are not repaired yet; NATS has the original, and gets it back from here
) with (fillfactor = 20);

-- Which databases may take a subscription's events. NATS has the original of each document, and gets it back from here.
create table {{schema}}.binding (
    subscription text primary key,
    id           uuid not null default gen_random_uuid(), -- names this database in the document, and so does in a dump of it
    document     jsonb                                    -- null until a process has first compared it with NATS
);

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
    settled_at timestamptz,
    request_id text, -- a repeated request with this id finds the saga and its result
    service    text,
    result     json, -- Work.Result if the saga committed, else the kind of its failure
    request_digest bytea -- of Work.Request; a saga without one answers every request with its id
);
-- Committed sagas, nearly all of them, leave every index but the first and the last.
create index saga_due on {{schema}}.saga (due_at) where outcome in ('running', 'aborting');
create index saga_outcome on {{schema}}.saga (outcome, id) where outcome <> 'committed';
create index saga_trace on {{schema}}.saga (trace_id);
create unique index saga_request on {{schema}}.saga (request_id, service, name) where request_id is not null;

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
    blank      text[], -- the fields that request omits because they were empty
    primary key (saga_id, seq)
);

-- What a participant was asked to do: see saga.Barrier. A participant may have this table alone.
create table {{schema}}.barrier (
    key        text not null,
    op         text not null check (op in ('forward', 'compensate', 'answer')),
    by         text not null check (by in ('forward', 'compensate')), -- who made the row
    created_at timestamptz not null default now(),
    expires_at timestamptz, -- after this time a flow ignores the key's request, so the key's rows are no longer needed
    primary key (key, op)
);
create index barrier_created_at on {{schema}}.barrier (created_at);
create index barrier_expires_at on {{schema}}.barrier (expires_at) where expires_at is not null;

-- Failed and skipped events once more, narrow: counting them by their error, and finding the latest, must not read the wide rows
-- of the outbox among a million others. An index of the outbox could not do it: success changes status and updated_at.
create table {{schema}}.failure (
    seq             bigint primary key, -- of the event's row
    fingerprint     bigint not null,    -- of consumer, types and error: a group's name. A number is counted in a third of a text's time
    skipped         boolean not null,   -- it does not fail any more: an operator skipped it
    postponed       boolean not null,   -- it waits in its row: it is postponed, or a retry of FairBy or RetryFor
    next_retry_at   timestamptz,        -- null: exhausted, or skipped
    first_failed_at timestamptz not null,
    failed_at       timestamptz not null,
    created_at      timestamptz not null, -- of the event
    consumer        text not null,
    event_type      text not null,
    aggregate_type  text not null,
    error_code      text not null,
    variant         text collate "C" not null default 'none', -- see error_variant()
    error_text      text, -- a copy, so that a search does not read the outbox's wide rows
    planned         boolean not null default false -- its handler asked for a later delivery, which was no attempt
) with (autovacuum_vacuum_scale_factor = 0.05, autovacuum_analyze_scale_factor = 0.05);
create index failure_failed_at on {{schema}}.failure (failed_at, seq);

-- What people configured and only NATS would hold: tokens, notification rules, webhook endpoints. Package internal/operator/backup writes it.
-- It is the admin server's alone: nobody else may read it, whatever default privileges say.
create table {{schema}}.admin_backup (
    bucket    text not null,
    key       text not null,
    document  json not null, -- without its secrets
    sealed    bytea,         -- the whole document, encrypted
    sealed_by text,          -- the key's fingerprint; '': there was no key. null: the document holds no secret
    store     bigint not null, -- when the bucket's stream was made: another time is another store
    revision  bigint not null, -- in that stream; 0: it may not have come there
    saved_at  timestamptz not null default now(),
    primary key (bucket, key)
);

-- Relays announce the action codes that they can compensate, so that an executor can warn when no relay runs.
create table {{schema}}.saga_relay (
    code       text primary key,
    expires_at timestamptz not null,
    home       text -- home() at the first announcement; it differs in a copy of the database
);

-- Events that wait for their time. They cannot wait in the outbox, where every relay publishes a pending row at once.
create table {{schema}}.scheduled (
    id                  uuid primary key,
    not_before          timestamptz not null
                        constraint not_before_in_1970_to_2199 check (not_before >= 'epoch' and not_before < '2200-01-01 00:00+00'),
    consumer            text not null,
    event_type          text not null,
    aggregate_type      text not null,
    aggregate_id        text not null,
    idempotency_key     text,
    payload             bytea not null,
    content_type        text not null,
    headers             jsonb not null default '{}' check (jsonb_typeof(headers) = 'object'),
    trace_id            text not null,
    max_retries         integer check (max_retries >= 0),
    occurred_at         timestamptz check (isfinite(occurred_at)),
    created_at          timestamptz not null default now(),
    write_order         bigint generated by default as identity, -- decides between equal times
    blocked_by          text, -- why the last move failed: 'key' (another event has it) or 'transaction' (one that is open)
    retry_at            timestamptz, -- until then the relay passes over the blocked event
    debounce_key        text, -- later writes with this key replace the event
    debounce_until      timestamptz, -- they cannot delay it beyond this time
    debounce_server     timestamptz, -- which run of Postgres took the latest change
    debounce_former_key text -- what a cancel finds, if debounce_key holds a tenant, or is lost because the event is overdue
) with (autovacuum_vacuum_scale_factor = 0.01); -- the relay reads the index from the end where rows are deleted
create index scheduled_time on {{schema}}.scheduled (not_before, id);
create unique index scheduled_key on {{schema}}.scheduled (idempotency_key) where idempotency_key is not null;
create index scheduled_aggregate on {{schema}}.scheduled (aggregate_id);
create index scheduled_queue on {{schema}}.scheduled (not_before, write_order, id) where retry_at is null;
create index scheduled_blocked on {{schema}}.scheduled (blocked_by, retry_at, write_order) where blocked_by is not null;
-- Every trace looks for scheduled events by their trace id.
create index scheduled_trace on {{schema}}.scheduled (trace_id);
create unique index scheduled_debounce on {{schema}}.scheduled (debounce_key, event_type, consumer) where debounce_key is not null;
create index scheduled_debounced on {{schema}}.scheduled (aggregate_id, aggregate_type) where debounce_until is not null;
create index scheduled_debounce_former on {{schema}}.scheduled (debounce_former_key) where debounce_former_key is not null;

-- The console's charts. Admin servers write both tables, and purge them after 7 days.
create table {{schema}}.chart_minute (
    minute    timestamptz primary key,
    retrying  integer, -- the minute's peak; null: unknown
    exhausted integer,
    handled   bigint not null,   -- the sum of latency
    latency   integer[] not null, -- events by the time from written to handled: element n ends at 2^((n-1)/4) ms
    failing   integer -- the peak of the retrying events that are not postponed; null if it was not counted
);

create table {{schema}}.chart_mark (
    minute       timestamptz not null,
    kind         text not null, -- replay, pause or resume
    subscription text not null, -- '' for a replay
    at           timestamptz not null, -- of the minute's first such action
    primary key (minute, kind, subscription)
);

-- The log of published events. The relay numbers each row after its commit, then copies it to the outbox for each subscriber.
create table {{schema}}.topic_event (
    seq             bigint generated always as identity, -- orders the rows that are numbered together; see order.sql
    id              uuid primary key,
    event_type      text not null,
    aggregate_type  text not null,
    aggregate_id    text not null,
    idempotency_key text,
    payload         bytea not null,
    content_type    text not null,
    headers         jsonb not null default '{}' check (jsonb_typeof(headers) = 'object'),
    trace_id        text not null,
    max_retries     integer check (max_retries >= 0),
    occurred_at     timestamptz check (isfinite(occurred_at)), -- null: when it was published
    created_at      timestamptz not null default now(),
    -- The relay sets these three together.
    position        bigint,     -- among all types; no lower position appears later
    ordinal         bigint,     -- 1, 2, 3 and so on within its type, so that lag needs no count
    numbered_at     timestamptz -- never falls as position rises
) with (autovacuum_vacuum_scale_factor = 0.01, autovacuum_vacuum_threshold = 5000, autovacuum_vacuum_cost_delay = 0, toast_tuple_target = 1024);
create unique index topic_event_key on {{schema}}.topic_event (idempotency_key) where idempotency_key is not null;
create index topic_event_new on {{schema}}.topic_event (seq) where position is null;
create index topic_event_type on {{schema}}.topic_event (event_type, position) where position is not null;
create index topic_event_aggregate_seq on {{schema}}.topic_event (aggregate_id, seq);
create index topic_event_trace on {{schema}}.topic_event (trace_id);

-- Published events that wait for their time. They cannot wait in table scheduled, whose rows every relay moves to the outbox.
create table {{schema}}.topic_scheduled (
    id                  uuid primary key,
    not_before          timestamptz not null
                        constraint not_before_in_1970_to_2199 check (not_before >= 'epoch' and not_before < '2200-01-01 00:00+00'),
    write_order         bigint generated always as identity, -- decides between equal times
    event_type          text not null,
    aggregate_type      text not null,
    aggregate_id        text not null,
    idempotency_key     text,
    payload             bytea not null,
    content_type        text not null,
    headers             jsonb not null default '{}' check (jsonb_typeof(headers) = 'object'),
    trace_id            text not null,
    max_retries         integer check (max_retries >= 0),
    occurred_at         timestamptz check (isfinite(occurred_at)),
    created_at          timestamptz not null default now(),
    debounce_key        text, -- later writes with this key replace the event
    debounce_until      timestamptz, -- they cannot delay it beyond this time
    debounce_server     timestamptz, -- which run of Postgres took the latest change
    debounce_former_key text -- what a cancel finds, if debounce_key holds a tenant, or is lost because the event is overdue
) with (autovacuum_vacuum_scale_factor = 0.01);
create index topic_scheduled_time on {{schema}}.topic_scheduled (not_before, write_order);
create unique index topic_scheduled_key on {{schema}}.topic_scheduled (idempotency_key) where idempotency_key is not null;
create index topic_scheduled_aggregate on {{schema}}.topic_scheduled (aggregate_id);
create index topic_scheduled_trace on {{schema}}.topic_scheduled (trace_id);
create unique index topic_scheduled_debounce on {{schema}}.topic_scheduled (debounce_key, event_type) where debounce_key is not null;
create index topic_scheduled_debounced on {{schema}}.topic_scheduled (aggregate_id, aggregate_type) where debounce_until is not null;
create index topic_scheduled_debounce_former on {{schema}}.topic_scheduled (debounce_former_key) where debounce_former_key is not null;

-- One row for each event type that was published here, or that has a retention of its own.
create table {{schema}}.topic (
    event_type     text primary key,
    published      bigint not null default 0, -- the highest ordinal
    last_position  bigint not null default 0,
    last_at        timestamptz,
    purged         bigint not null default 0, -- the highest ordinal that was purged
    purged_until   timestamptz,               -- numbered_at of that event
    retention      interval check (retention >= interval '1 minute'), -- null: the relay's setting
    keep_forever   boolean not null default false,
    -- By consumer: the time of the retention that it had declared when an operator last set the type's. Its declarations from
    -- before that time no longer count. By consumer and " removed": when it had been unsubscribed, which ends them all.
    declared_since jsonb
) with (fillfactor = 20);

-- This outbox's copy of the mesh's subscribers, tombstones included, and its place for each.
create table {{schema}}.topic_subscriber (
    consumer    text not null,
    event_type  text not null,
    start_at    timestamptz, -- null: from the oldest event
    removed     boolean not null default false,
    changed_at  timestamptz, -- of an operator's latest change
    run         integer not null default 0,
    place       bigint not null default 0, -- events of this type up to this position need no more copy
    marks       jsonb, -- its rebuilds, edits and declared retentions; the same in all rows of a consumer
    known_since timestamptz, -- when a running relay learned of the subscriber; null if unknown
    -- The type's history would follow newer events of its aggregates, and waits for an operator: it lies after this position, and
    -- before this time.
    withheld_after bigint,
    withheld_until timestamptz,
    -- The positions between these two were copied while the history was withheld.
    copied_after   bigint,
    copied_until   bigint,
    primary key (consumer, event_type)
) with (fillfactor = 20);
create index topic_subscriber_type on {{schema}}.topic_subscriber (event_type);

-- The taps of the mesh, with a row for each type that they get. The relay keeps it; see package tapcopy.
create table {{schema}}.tap (
    consumer   text not null,
    event_type text not null, -- or *
    source     text not null, -- the consumer whose rows are copied
    start_at   timestamptz not null,
    place      bigint not null default 0, -- the source's rows up to this seq need no more copy
    rewound    bigint not null default 0, -- the highest place that was set back
    inherited  jsonb, -- the periods before start_at that a tap of an old release had yet to get
    primary key (consumer, event_type)
) with (fillfactor = 20);

-- Flows: sagas whose steps are messages. See package saga/flow.
create table {{schema}}.flow (
    id           uuid primary key, -- version 7: sorts by time, and begins the keys of the steps
    definition   text not null,
    aggregate_id text not null,
    trace_id     text not null,
    -- These five repeat parts of progress, for queries.
    state        text not null check (state in ('running', 'undoing', 'done', 'undone', 'dead', 'resolved')),
    step         text not null,
    problem      text,        -- why the flow is stalled or dead
    due_at       timestamptz, -- of the deadline, the next attempt or the purge; null for a dead flow
    died_at      timestamptz, -- null unless it is dead
    timer_id     uuid,        -- the event that is scheduled for due_at
    data         json not null,
    progress     json not null, -- may hold \u0000, on which the operators of json fail
    history      json not null,
    since        timestamptz not null default now(), -- repeats a part of progress, to list flows by how long they have waited
    failover_at  timestamptz -- of the last failover in which the flow was open
);
create unique index flow_aggregate on {{schema}}.flow (aggregate_id, definition);
create index flow_state on {{schema}}.flow (definition, state, id);
create index flow_trace on {{schema}}.flow (trace_id);
create index flow_due on {{schema}}.flow (due_at) where state in ('running', 'undoing');
create index flow_died on {{schema}}.flow (died_at, id) where state = 'dead';
create index flow_problem on {{schema}}.flow (id) where problem is not null;
create index flow_since on {{schema}}.flow (since, id) where state in ('running', 'undoing', 'dead');
create index flow_failover on {{schema}}.flow (failover_at) where failover_at is not null;

-- Counts the replies and awaited events that found no flow. A count has several slots, so that handlers seldom wait for each other.
create table {{schema}}.flow_dropped (
    definition text not null,
    event_type text not null,
    slot       integer not null,
    events     bigint not null,
    last_at    timestamptz not null,
    primary key (definition, event_type, slot)
) with (fillfactor = 20);

-- The read models in this database that a rebuild can empty.
create table {{schema}}.read_model (
    consumer     text primary key,
    run          integer not null, -- it was emptied for this run, so copies of earlier runs have no effect
    last_run     integer not null, -- the highest run that its processes have seen
    request      text,             -- the id of the request that began the run
    registration jsonb             -- the subscriber from then on, in case NATS loses it
);

-- The contracts files of the deployed services that write to this outbox.
create table {{schema}}.contract (
    service   text primary key,
    file      json not null,
    retired   json not null default '[]', -- the writers of its earlier files that this one lacks
    since     json not null default '{}', -- when each writer was first pushed or was retired, by its hash
    pushed_at timestamptz not null default now()
);

-- Events that recur. The relay puts each occurrence into table scheduled or topic_scheduled.
create table {{schema}}.recurring (
    name           text primary key,
    cron           text not null default '',
    zone           text not null default '',
    every          interval not null default '0',
    missed         text not null default 'one' check (missed in ('one', 'all', 'none')),
    skip_unsettled boolean not null default false,

    consumer       text not null, -- '' publishes the event
    event_type     text not null,
    aggregate_type text not null,
    aggregate_id   text not null,
    payload        bytea not null,
    content_type   text not null,
    headers        jsonb not null default '{}' check (jsonb_typeof(headers) = 'object'),
    max_retries    integer check (max_retries >= 0),

    -- Of a schedule from code. All are null for one from SQL.
    version        text,        -- a digest of its definition
    former         text[],      -- the versions that it has replaced
    declared_at    timestamptz, -- when a process last declared this version
    contested_at   timestamptz, -- when a process last declared another
    changed_at     timestamptz not null default now(),

    since          timestamptz not null default clock_timestamp(), -- while next_at is null, the next occurrence is the first after this time
    next_at        timestamptz,
    check_at       timestamptz default now(), -- when the relay looks at the row; null while it is paused or wrong
    ahead          interval not null default '0', -- how far a test has advanced the schedule's clock
    paused         boolean not null default false,
    problem        text,        -- why the relay cannot follow the schedule
    last_at        timestamptz, -- the time of the latest event
    last_event_id  uuid,
    skipped        integer not null default 0, -- occurrences since then, because that event is unsettled
    former_timings jsonb not null default '[]' -- replaced before a relay had made all their events, the oldest first
) with (fillfactor = 50);
create index recurring_check on {{schema}}.recurring (check_at) where check_at is not null;

-- The last error of each process that keeps failing and cannot report that in NATS.
create table {{schema}}.process_error (
    key     text primary key, -- the process and its role
    report  jsonb not null,
    seen_at timestamptz not null default now()
);

-- Awaited events that found no flow, because their flow may start later. The relay purges them after a day.
create table {{schema}}.flow_kept (
    event_id       uuid not null,
    committed_by   timestamptz not null,
    aggregate_id   text not null,
    definition     text not null,
    -- The type under which a flow gets the row: 'flow.kept', or 'flow.skipped' for an event that an operator has skipped.
    -- A row of the kind 'purged' is no event. It tells a new flow until when an earlier one had its id.
    -- Nor are 'restored' and 'used', which belong to no flow. They note a restore, and a purged flow's UUID.
    kind           text not null,
    event_type     text not null default '',
    aggregate_type text not null default '',
    trace_id       text not null default '',
    tenant         text,
    content_type   text not null default '',
    payload        bytea not null default '',
    primary key (aggregate_id, definition, kind, event_id)
) with (autovacuum_vacuum_scale_factor = 0.05);
create index flow_kept_age on {{schema}}.flow_kept (committed_by);

-- The applied migrations. The first table has migrations 1 to 3, and the second has all later ones.
create table {{schema}}.schema_version (
    version    integer primary key,
    name       text not null,
    checksum   text not null,
    applied_at timestamptz not null default now()
);

create table {{schema}}.schema_addition (
    version        integer primary key,
    name           text not null,
    checksum       text not null,
    applied_at     timestamptz not null default now(),
    oldest_program integer not null, -- the version that a program must know at least to use this schema
    base           integer not null default 3 references {{schema}}.schema_version on delete cascade
);

-- ANALYZE would copy sample values into pg_statistic, where an erasure cannot delete them.
alter table {{schema}}.outbox alter column payload set statistics 0, alter column headers set statistics 0, alter column error_message set statistics 0;
alter table {{schema}}.outbox_attempt alter column error_message set statistics 0;
alter table {{schema}}.failure alter column error_text set statistics 0;
alter table {{schema}}.scheduled alter column payload set statistics 0, alter column headers set statistics 0;
alter table {{schema}}.topic_event alter column payload set statistics 0, alter column headers set statistics 0;
alter table {{schema}}.topic_scheduled alter column payload set statistics 0, alter column headers set statistics 0;
alter table {{schema}}.recurring alter column payload set statistics 0, alter column headers set statistics 0;
alter table {{schema}}.flow_kept alter column payload set statistics 0, alter column tenant set statistics 0;
