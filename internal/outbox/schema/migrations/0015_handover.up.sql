-- By consumer, the lowest seq that an unowned event may have. It takes the place of an index on outbox.unowned.
-- A migration of its own: running programs lock both tables, and altering both in one transaction could deadlock with them.
alter table {{schema}}.meta add column if not exists unowned_from jsonb not null default '{}';
