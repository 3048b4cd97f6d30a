-- True: the event was dispatched to taps alone, because its consumer had no owner. False: it was then handed over to one.
-- Null for all other events. No index may cover it, so that dispatching such an event stays HOT.
alter table {{schema}}.outbox add column if not exists unowned boolean;
