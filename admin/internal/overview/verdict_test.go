package overview

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/snapshot"
	"jetmesh/internal/diagnose/lasterror"
	"jetmesh/internal/diagnose/overdue"
	"jetmesh/internal/diagnose/subhealth"
	"jetmesh/internal/engine/action"
	"jetmesh/internal/engine/marks"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/flows/flowstore"
	"jetmesh/internal/operator"
	"jetmesh/internal/recurring"
	"jetmesh/mesh"
	"jetmesh/saga/command"
)

// causeLiterals counts the places that make a cause, by function. Whoever adds one adds its cause to everyCause.
var causeLiterals = map[string]int{
	"serverCauses": 1, "checkCauses": 1, "addFinding": 1, "relayCauses": 1, "missingRelay": 1, "slowRelay": 1, "waitingConsumers": 1,
	"overdueCauses": 1, "recurringCauses": 1, "heldCauses": 1, "lostRowCauses": 1, "rewindCauses": 1, "topicCauses": 1, "failureCause": 1, "postponedCause": 1,
	"commandCauses": 2, "overdueCommandCauses": 1, "sagaCauses": 1, "flowCauses": 1,
	"causesOf": 1, "conditionCause": 1, "blockedCauses": 1, "webhookCauses": 1, "addSharedGaps": 1,
	"addProblems":  1, // it only sums up other causes
	"sharedCauses": 1, // only teams get these, and alerts use those of causesOf
}

// everyCause returns a cause of each condition. Those whose functions need servers are copied here.
func everyCause(t *testing.T, facts *subhealth.Facts) []cause {
	now := time.Now()
	snap := &snapshot.Snapshot{
		At: now, RelayMissedAt: now.Add(-time.Hour), WaitingConsumers: []operator.WaitingConsumer{{Consumer: "mail"}},
		Held: []operator.HeldAggregate{{Head: "1"}}, Blocked: map[string][]meshtype.BlockedKey{"mail": {{}}},
	}
	snap.DeadSagas.Items = slices.Grow(snap.DeadSagas.Items, 1)[:1]
	for _, condition := range constantsBeside(t, "flows/flowstore", "Dead") {
		snap.Flows.Groups = append(snap.Flows.Groups, flowstore.Group{Condition: condition})
	}
	var o draft
	add := o.add
	relayCauses(&o, snap, facts)
	sagaCauses(&o, snap)
	addFinding(&o, snap, client.DoctorFinding{Check: "streams.state"})
	add(slices.Concat(heldCauses(snap), blockedCauses(snap), lostRowCauses([]meshtype.DeadLetter{{}, {ErrorCode: action.CodeClash}}), overdueCommandCauses([]command.OverdueGroup{{}}))...)
	rewinds := marks.Rewinds{Outboxes: map[string]*marks.Rewind{"shop": {Proven: marks.Period{Until: now}}}}
	add(rewindCauses(snap, &subhealth.Facts{Rewinds: rewinds})...)
	add(slowRelay(&snapshot.Snapshot{Relay: client.Relay{LeaseHolder: "a"}, OldestUnsent: time.Hour})...)
	for _, g := range []client.FailureGroup{{Exhausted: 1, ErrorCode: "own"}, {ErrorCode: "own"}, {Total: 1, Planned: 1}, {ErrorCode: mesh.CodeNoHandler, FirstSeenAt: now.Add(-time.Hour)}} {
		add(failureCauses([]client.FailureGroup{g}, nil, &snapshot.Tally{})...)
		add(postponedCauses([]client.FailureGroup{g}, snap)...)
	}
	for _, reason := range constantsBeside(t, "diagnose/overdue", "KeyTaken") {
		add(overdueCauses([]overdue.Group{{Reason: reason}})...)
	}
	for _, trouble := range constantsBeside(t, "recurring", "Contested") {
		add(recurringCauses([]recurring.Group{{Schedule: recurring.Schedule{Trouble: trouble}}})...)
	}
	for _, reason := range constantsBeside(t, "diagnose/topicwatch", "NoRelay") {
		add(codedCause(client.Cause{Code: client.EventsWaiting, ErrorCode: reason}))
	}
	for _, state := range constantsBeside(t, "diagnose/subhealth", "Stalled") {
		h := subhealth.Health{Conditions: []subhealth.Condition{{State: state, Level: subhealth.Attention, Overtime: true}}}
		add(causesOf(&meshtype.SubscriptionState{Durable: &meshtype.Durable{Paused: true}}, &h)...)
	}
	serverCauses(&o, &snapshot.Snapshot{Unreachable: map[string]time.Time{snapshot.PostgresServer: now, snapshot.NATSServer: now}})
	add(
		codedCause(client.Cause{Code: client.EventsWaiting, ErrorCode: ChecksUnknown}),
		codedCause(client.Cause{Code: client.EventsWaiting, ErrorCode: "commands_failing"}),
		newCause(commandsExhausted, client.Cause{Code: client.CommandsExhausted, ErrorCode: "own"}),
		codedCause(client.Cause{Code: client.EndpointDisabled}),
		codedCause(client.Cause{Code: client.EndpointFailing}),
		codedCause(client.Cause{Code: client.EndpointFailing, ErrorCode: "queue_late"}),
		codedCause(client.Cause{Code: client.EndpointFailing, ErrorCode: endpointMissed}),
		codedCause(client.Cause{Code: client.EndpointFailing, ErrorCode: endpointAwaitsResend}),
	)
	return o.causes
}

func TestEveryCauseHasAConditionAndASourceOfAlerts(t *testing.T) {
	if got := countCauseLiterals(t); !maps.Equal(got, causeLiterals) {
		t.Errorf("causes are made in %v, but this test knows those of %v", got, causeLiterals)
	}
	// No other source sees these. All other conditions must be in one of the two tables.
	own := []string{
		"commands_overdue", "scheduled_key_taken", "scheduled_key_held", "rows_lost", "key_clash", "outbox_restored", "flow_stalled", "endpoint_awaits_resend",
		"recurring_wrong", "recurring_ahead", "recurring_undeclared", "recurring_contested",
		"topic_no_grant", "topic_unsubscribed", "topic_late_history",
	}
	needNobody := []string{"events_retrying", "events_postponed", "aggregate_blocked", "checks_unknown", "topic_behind", "topic_not_subscribed", "topic_declares_less"}
	manual, err := os.ReadFile("../../../docs/operating/observability.md")
	if err != nil {
		t.Fatal(err)
	}
	facts := &subhealth.Facts{Errors: []lasterror.Report{{Role: lasterror.Relay}, {Role: lasterror.Handlers}}}
	found := map[string]bool{}
	for _, c := range everyCause(t, facts) {
		condition := c.condition
		found[condition] = true
		listed := slices.Contains(own, condition) || slices.Contains(needNobody, condition)
		if inTable := AlertedBy[condition] != "" || otherSources(condition) != nil; inTable == listed {
			t.Errorf("%s must be either in a table of other sources, or in a list of this test", condition)
		}
		family, _, _ := strings.Cut(condition, "_")
		if !strings.Contains(string(manual), "`"+condition+"`") && !strings.Contains(string(manual), "`"+family+"_…`") {
			t.Errorf("the manual lacks the condition %s", condition)
		}
	}
	for _, condition := range slices.Concat(own, needNobody, slices.Collect(maps.Keys(AlertedBy)), slices.Collect(maps.Keys(oftenAlertedBy))) {
		if !found[condition] && !strings.HasSuffix(condition, "_") && !strings.HasPrefix(condition, checkFailed) {
			t.Errorf("no cause has the condition %s", condition)
		}
	}
}

func inspect(t *testing.T, folder string, visit func(ast.Decl)) {
	paths, _ := filepath.Glob(folder + "/*.go")
	for _, path := range paths {
		if strings.HasSuffix(path, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, 0)
		if err != nil {
			t.Fatal(err)
		}
		for _, declaration := range file.Decls {
			visit(declaration)
		}
	}
}

func countCauseLiterals(t *testing.T) map[string]int {
	counts := map[string]int{}
	inspect(t, ".", func(d ast.Decl) {
		function, ok := d.(*ast.FuncDecl)
		if !ok {
			return
		}
		ast.Inspect(function, func(n ast.Node) bool {
			if literal, ok := n.(*ast.CompositeLit); ok && len(literal.Elts) > 0 && strings.TrimPrefix(types.ExprString(literal.Type), "[]") == "client.Cause" {
				counts[function.Name.Name]++
			}
			return true
		})
	})
	return counts
}

// constantsBeside returns the strings in the block of constants that declares a name, in a package below internal.
func constantsBeside(t *testing.T, folder, name string) (values []string) {
	inspect(t, "../../../internal/"+folder, func(d ast.Decl) {
		block, ok := d.(*ast.GenDecl)
		if !ok || block.Tok != token.CONST || !slices.ContainsFunc(block.Specs, func(s ast.Spec) bool { return s.(*ast.ValueSpec).Names[0].Name == name }) {
			return
		}
		for _, spec := range block.Specs {
			if value, err := strconv.Unquote(types.ExprString(spec.(*ast.ValueSpec).Values[0])); err == nil {
				values = append(values, value)
			}
		}
	})
	if len(values) == 0 {
		t.Fatalf("%s has no constant %s", folder, name)
	}
	return values
}
