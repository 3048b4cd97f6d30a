-- Earlier failures, in a transaction of their own: adding the columns locks the whole table, and this takes some seconds for each 100,000.
-- A row that another transaction holds is being rewritten by the trigger. Waiting for it could deadlock with a relay.
update {{schema}}.failure f
set variant = {{schema}}.error_variant(o.error_message), error_text = {{schema}}.error_searchable(o.error_message)
from {{schema}}.outbox o
where o.seq = f.seq and f.seq in (select seq from {{schema}}.failure where error_text is null for update skip locked);
