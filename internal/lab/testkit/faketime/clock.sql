-- Puts a database on fake time. It runs before the migrations, because a column's default binds its function.
-- The functions report to the kit's connection with INFO messages, which session.go reads.
create schema faketime;
grant usage on schema faketime to public;

-- The bubble's time in microseconds. Unlike a row, a sequence looks the same in every snapshot.
create unlogged sequence faketime.clock;
grant select on faketime.clock to public;

alter function pg_catalog.now() rename to real_now;
alter function pg_catalog.transaction_timestamp() rename to real_transaction_timestamp;
alter function pg_catalog.clock_timestamp() rename to real_clock_timestamp;
alter function pg_catalog.pg_sleep(float8) rename to real_pg_sleep;
alter function pg_catalog.pg_notify(text, text) rename to real_pg_notify;
alter function pg_catalog.set_config(text, text, bool) rename to real_set_config;
alter function pg_catalog.current_setting(text) rename to real_current_setting;
alter function pg_catalog.current_setting(text, bool) rename to real_current_setting;

-- A setting of the kit, or null. In a session that the kit did not open, such as the template's, all are null.
create function faketime.setting(name text) returns text language sql stable as $$
    select nullif(real_current_setting('faketime.' || name, true), '') $$;

create function pg_catalog.clock_timestamp() returns timestamptz language sql as $$
    select coalesce(timestamptz 'epoch' + pg_sequence_last_value('faketime.clock') * interval '1 us', real_clock_timestamp()) $$;

-- Postgres would not inline now() if it called a volatile function itself.
create function faketime.stable_clock() returns timestamptz language plpgsql stable as $$
begin
    return clock_timestamp();
end $$;

create function pg_catalog.now() returns timestamptz language sql stable as $$
    select coalesce(faketime.setting('now')::timestamptz, faketime.stable_clock()) $$;

create function pg_catalog.transaction_timestamp() returns timestamptz language sql stable as $$ select now() $$;

create function pg_catalog.pg_sleep(seconds float8) returns void language plpgsql as $$
declare
    until timestamptz := clock_timestamp() + seconds * interval '1 s';
begin
    if faketime.setting('now') is null then
        perform real_pg_sleep(seconds);
        return;
    end if;
    raise info 'faketime sleep %', (extract(epoch from until) * 1000000)::bigint;
    while clock_timestamp() < until loop
        perform real_pg_sleep(0.001);
    end loop;
end $$;

create function pg_catalog.pg_notify(channel text, payload text) returns void language plpgsql as $$
begin
    perform real_pg_notify(channel, payload);
    raise info 'faketime notify 0';
end $$;

-- The real timeouts stay off. Their values are kept in settings of the kit, which cancels a statement when one is over.
create function pg_catalog.current_setting(name text, missing_ok bool default false) returns text language sql stable as $$
    select coalesce(case when name in ('lock_timeout', 'statement_timeout') then faketime.setting(name) end,
        real_current_setting(name, missing_ok)) $$;

create function faketime.milliseconds(name text) returns bigint language sql stable as $$
    select (extract(epoch from coalesce(faketime.setting(name), '0')::interval) * 1000)::bigint $$;

create function faketime.set_timeout(name text, value text, is_local bool) returns text language plpgsql as $$
begin
    value := real_set_config(name, value, is_local); -- checks the value, and adds its unit
    if faketime.setting('now') is not null then
        perform real_set_config(name, '0', is_local), real_set_config('faketime.' || name, value, is_local);
        raise info 'faketime % %', case when is_local then 'local_' else '' end || name, faketime.milliseconds(name);
    end if;
    return value;
end $$;

create function faketime.limit_idle(value text) returns text language plpgsql as $$
begin
    if faketime.setting('now') is null then
        return real_set_config('idle_in_transaction_session_timeout', value, true);
    end if;
    raise info 'faketime idle %', (extract(epoch from value::interval) * 1000)::bigint;
    return value;
end $$;

create function pg_catalog.set_config(name text, value text, is_local bool) returns text language sql as $$
    select case when name in ('lock_timeout', 'statement_timeout') then faketime.set_timeout(name, value, is_local)
        when name = 'idle_in_transaction_session_timeout' and is_local then faketime.limit_idle(value)
        else real_set_config(name, value, is_local) end $$;

-- The connection sends this in place of SET. Like SET, a call returns no row, and is valid in PL/pgSQL.
create procedure faketime.set(name text, value text, scope text) language plpgsql as $$
begin
    perform faketime.set_timeout(lower(name), value, lower(scope) = 'local');
end $$;

-- The connection calls this before each transaction. It fixes now(), takes over the timeouts that the session has from
-- a default, and returns the session's timeouts.
create function faketime.prepare(at text) returns text language plpgsql as $$
begin
    at := real_set_config('faketime.now', at, false);
    if real_current_setting('lock_timeout') <> '0' then
        perform faketime.set_timeout('lock_timeout', real_current_setting('lock_timeout'), false);
    end if;
    if real_current_setting('statement_timeout') <> '0' then
        perform faketime.set_timeout('statement_timeout', real_current_setting('statement_timeout'), false);
    end if;
    return faketime.milliseconds('lock_timeout') || ' ' || faketime.milliseconds('statement_timeout');
end $$;
