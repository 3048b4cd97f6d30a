package saga_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"

	"github.com/jackc/pgx/v5"

	"jetmesh/mesh"
	"jetmesh/saga"
)

// order asks the participant for one thing per mode, and then does as Fail says.
type order struct {
	saga.AggregateRoot
	ID      string
	Modes   []string
	Fail    string // "", rule, save, conflict, unique, apply, deferred, panic in …
	answers []string
	saga    string // as Forward saw it
}

// thing is what an order requires.
type thing struct{ Mode string }

type answer struct{ Ref string }

var (
	errSave  = errors.New("the order cannot be saved")
	errApply = errors.New("the answer does not fit")
	ruleBig  = &saga.RuleError{Code: "too-big", Field: "total", Message: "is too big"}
)

// orig is what Execute is to return, if everything was undone, for those failures that are a value of their own.
var orig = map[string]error{"rule": ruleBig, "save": errSave, "conflict": saga.ErrConflict, "apply": errApply}

func (o *order) command() saga.Work[*order] {
	return saga.Work[*order]{Name: o.ID, Aggregate: o, Logic: o.place, Rules: o.rules, Save: o.save}
}

func (*order) place(_ context.Context, o *order) error {
	o.blow("logic")
	for _, m := range o.Modes {
		o.Require(thing{m})
	}
	o.Raise(mesh.Event{Consumer: "orders", Type: "order.placed", AggregateType: "order", AggregateID: o.ID, Payload: []byte(`{}`)})
	return nil
}

func (o *order) blow(where string) {
	if o.Fail == "panic in "+where {
		panic(o.Fail)
	}
}

func (*order) rules(_ context.Context, o *order) error {
	o.blow("rules")
	if o.Fail == "rule" {
		return ruleBig
	}
	return nil
}

func (*order) save(ctx context.Context, tx pgx.Tx, o *order) error {
	if _, err := tx.Exec(ctx, `insert into orders (id, answers) values ($1, $2)`, o.ID, strings.Join(o.answers, " ")); err != nil {
		return err
	}
	o.blow("save")
	switch o.Fail {
	case "save":
		return errSave
	case "conflict":
		return saga.ConflictIfNoRows(tx.Exec(ctx, `update orders set version = 3 where id = $1 and version = 2`, o.ID))
	case "unique":
		_, err := tx.Exec(ctx, `insert into orders (id, answers) values ($1, '')`, o.ID)
		return err
	case "deferred": // COMMIT itself is refused
		_, err := tx.Exec(ctx, `create table if not exists refused (id int unique deferrable initially deferred); insert into refused values (1), (1)`)
		return err
	}
	return nil
}

func registry(participant string) *saga.Registry {
	reg := new(saga.Registry)
	saga.MustRegister(reg, saga.Action[*order, thing, answer]{
		Code: "get-thing",
		Forward: func(ctx context.Context, k saga.Key, o *order, r thing) (a answer, err error) {
			o.saga = k.Saga
			o.blow("forward")
			return a, ask(ctx, participant+"/forward", call{k.String(), r.Mode}, &a)
		},
		Apply: func(o *order, a answer) error {
			o.blow("apply")
			if o.Fail == "apply" {
				return errApply
			}
			o.answers = append(o.answers, a.Ref)
			return nil
		},
		Compensate: func(ctx context.Context, k saga.Key, r thing, a *answer) error {
			if a != nil && a.Ref != "ref-"+k.String() {
				return fmt.Errorf("Compensate got the answer %+v, want the one for its own key", a)
			}
			err := ask(ctx, participant+"/compensate", call{k.String(), r.Mode}, new(answer))
			if r.Mode == undoPanics {
				panic(err)
			}
			return err
		},
		Retry: saga.Retry{Tries: 2, Pause: 1},
	})
	return reg
}

// client keeps no connections.
var client = http.Client{Transport: &http.Transport{DisableKeepAlives: true}}

func ask(ctx context.Context, url string, c call, to *answer) error {
	body, err := json.Marshal(c)
	if err != nil {
		return err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, url, bytes.NewReader(body))
	if err != nil {
		return saga.NotApplied(err)
	}
	resp, err := client.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	switch resp.StatusCode {
	case http.StatusOK:
		return json.NewDecoder(resp.Body).Decode(to)
	case http.StatusConflict:
		return saga.NotApplied(errRefused)
	}
	text, _ := io.ReadAll(resp.Body)
	return fmt.Errorf("participant: %s: %s\x00", resp.Status, text)
}

// place makes an order with a name of its own.
func (w *world) order(fail string, modes ...string) *order {
	w.names++
	return &order{ID: fmt.Sprintf("order-%d", w.names), Modes: modes, Fail: fail}
}

// execute runs it, and survives its panics.
func execute(ctx context.Context, x *saga.Executor, o *order) (panicked any, err error) {
	defer func() { panicked = recover() }()
	return nil, saga.Execute(ctx, x, o.command())
}
