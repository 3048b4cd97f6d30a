package workload

// Schema creates the business's tables.
//
// drill_order has a row for every event, written in the event's transaction, so the row exists if and only if the event
// was committed. An event's key is unique between two truncates of the outbox; each truncate raises the default of
// round.
//
// drill_effect has a row for every effect of a transactional handler, written in the handler's transaction. It has no unique
// constraint, so that a duplicate effect is visible.
//
// drill_command has a row for every compensation command, written in the transaction that enqueued it.
const Schema = `
create table drill_order (
	event_id  uuid primary key,
	key       text not null,
	consumer  text not null,
	aggregate text not null,
	n         bigint not null,
	writer    text not null,
	round     int not null default 0,
	due       timestamptz, -- of a scheduled event
	cancelled boolean not null default false,
	unique (key, round)
);
create table drill_effect (
	event_id uuid not null,
	attempt  int not null,
	process  text not null
);
create table drill_command (
	command_id uuid primary key,
	writer     text not null
);` + topicTables + flowTables

// WritersLock is an advisory lock that each transaction of a writer shares. Taking it exclusively pauses the writers.
const WritersLock = 7_261_946

// InsertOrder is the business's part of a transaction that writes an event.
const InsertOrder = `
insert into drill_order (event_id, key, consumer, aggregate, n, writer, due) values ($1, $2, $3, $4, $5, $6, $7)`

// CancelOrder is the business's part of a transaction that cancels a scheduled event. It skips an event that is already
// due, which may have been handled before a failover put it back into the schedule.
const CancelOrder = `
update drill_order set cancelled = true where key = $1 and due > clock_timestamp() + interval '1 second'`

// InsertCommand is the business's part of a transaction that enqueues a command. The row already exists if the writer
// retries after an unconfirmed commit and a truncate.
const InsertCommand = `
insert into drill_command (command_id, writer) values ($1, $2) on conflict do nothing`

// InsertEffect is the effect of a transactional handler.
const InsertEffect = `
insert into drill_effect (event_id, attempt, process) values ($1, $2, $3)`
