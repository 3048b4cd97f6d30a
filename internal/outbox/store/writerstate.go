package store

import "time"

// NotifyMargin is how long before the end of the relay's lease writers stop notifying it. The SQL has the same value.
const NotifyMargin = 3 * time.Second

// WriterState is a subquery with the two columns of table meta that writers need:
//
//   - max_payload, which is null if meta is empty;
//   - relay_asleep, which is false 2 s after the relay's last sign of life.
//
// It reads the sequence meta_copy, whose cost does not grow while an old snapshot is open. It reads meta itself if the
// sequence is missing, unreadable or reset. Migration 25 describes the value, and has the same query for SQL writers.
const WriterState = `(
	select case when v >= 100000000 then (v % 100000000)::integer else (select max_payload from {{schema}}.meta) end as max_payload,
		case when v >= 100000000 then v / 100000000 > 10 * date_part('epoch', clock_timestamp())
			else (select relay_asleep and (lease_until - interval '3 s' > clock_timestamp()) is not false from {{schema}}.meta) end as relay_asleep
	from pg_sequence_last_value(case when has_sequence_privilege(to_regclass('{{schema}}.meta_copy'), 'select') then to_regclass('{{schema}}.meta_copy') end) v
) writer_state`
