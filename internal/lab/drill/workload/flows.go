package workload

// FlowPrefix starts the id of each flow, and the name of each consumer that takes part in flows.
const FlowPrefix = "flow-"

// SecondDatabase is the name of the drill's second database.
const SecondDatabase = "second"

// The steps of a flow. The first three are requests with an effect and an undo.
const (
	StepReserve = iota + 1 // a participant with pgx, in the first database
	StepPay                // a participant in SQL, in the second database
	StepBook               // a participant with database/sql, in the first database; it publishes the awaited event
	StepShipped            // awaits that event
)

// The troubles that a flow can be fated to have. All but DoneFails undo it.
const (
	Refuses   = "refuses"    // the participant makes its effect, and then refuses
	Silent    = "silent"     // the participant commits its effect and never answers, or the event is never published
	Overtaken = "overtaken"  // the request is postponed until its undo has arrived
	DoneFails = "done-fails" // Done writes its row and then fails, once in each process
)

// A FlowData is the data of a flow, and the payload of its requests.
type FlowData struct {
	Trouble string `json:"trouble"` // empty for none
	At      int    `json:"at"`      // the step that has the trouble
	Answers []int  `json:"answers"` // the step that each applied answer named
}

// Has reports whether the flow has the trouble at a step.
func (f FlowData) Has(trouble string, step int) bool { return f.Trouble == trouble && f.At == step }

// flowTables creates the business's tables about flows, and the participant in SQL.
//
// drill_flow has a row for every flow, written in the transaction that starts it. drill_flow_end has a row for every call
// of Done or Undone, and drill_flow_effect for every effect and undo of a participant. Those two have no unique
// constraint, so that a duplicate is visible.
//
// drill_pay handles the request and the undo of StepPay, as a service in another language would. It has no inbox, so
// only the barrier protects it.
const flowTables = `
create table drill_flow (
	id         text primary key,
	trouble    text not null,
	at         int not null,
	started_at timestamptz not null default now()
);
create table drill_flow_end (
	flow_id  text not null,
	done     boolean not null,
	answers  int[],
	ended_at timestamptz not null default clock_timestamp()
);
create table drill_flow_effect (
	flow_id    text not null,
	step       int not null,
	undo       boolean not null,
	written_at timestamptz not null default clock_timestamp()
);
create function drill_pay(aggregate_type text, flow_id text, trace_id text, headers jsonb, request jsonb) returns void language plpgsql as $$
declare
	step constant int := 2;
	key text := headers ->> 'flow-key';
	trouble text := case when (request ->> 'at')::int = step then request ->> 'trouble' end;
	first boolean := mesh.flow_barrier(key, headers ->> 'flow-op', (headers ->> 'flow-expires')::timestamptz);
	answer text := 'flow.replied';
	payload jsonb := to_jsonb(step);
begin
	if headers ->> 'flow-op' = 'compensate' then
		insert into drill_flow_effect select flow_id, step, true where first;
		answer := 'flow.undone';
	elsif not first then
		return;
	elsif trouble = '` + Refuses + `' then
		perform mesh.flow_answer(key, true);
		answer := 'flow.refused';
		payload := '{"reason": "the drill refuses"}';
	else
		insert into drill_flow_effect values (flow_id, step, false);
		if trouble = '` + Silent + `' then
			return;
		end if;
	end if;
	perform mesh.write(headers ->> 'flow-reply-to', answer, aggregate_type, flow_id, payload,
		headers => jsonb_build_object('flow-key', key), trace_id => trace_id);
end $$;`

// The business's parts of the transactions of flows.
const (
	InsertFlow       = `insert into drill_flow (id, trouble, at) values ($1, $2, $3)`
	InsertFlowEnd    = `insert into drill_flow_end (flow_id, done, answers) values ($1, $2, $3)`
	InsertFlowEffect = `insert into drill_flow_effect (flow_id, step, undo) values ($1, $2, $3)`
	Pay              = `select drill_pay($1, $2, $3, $4, $5)`
)
