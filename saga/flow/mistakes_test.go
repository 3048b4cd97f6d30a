package flow

import (
	"bytes"
	"crypto/rand"
	"encoding/json"
	"math/big"
	"strings"
	"testing"
	"time"
	_ "time/tzdata"

	"github.com/rs/zerolog"

	"jetmesh/internal/flows/flowstate"
	"jetmesh/internal/obs/advice"
	"jetmesh/mesh"
)

// logOf returns the warnings that have no context. Its test must not be parallel.
func logOf(do func()) string {
	var log bytes.Buffer
	before := zerolog.DefaultContextLogger
	defer func() { zerolog.DefaultContextLogger = before }()
	zerolog.DefaultContextLogger = new(zerolog.New(&log))
	do()
	return log.String()
}

func TestValueThatJSONLosesIsLoggedOnlyInATestKit(t *testing.T) {
	type line struct {
		Name  string
		cents int
	}
	type data struct {
		Lines []line
		At    *time.Time
		Extra map[string]any
		Exact big.Int
		ID    int64
		Cache line `json:"-"`
	}
	berlin, err := time.LoadLocation("Europe/Berlin")
	if err != nil {
		t.Fatal(err)
	}
	for field, value := range map[string]data{
		"Lines[].cents": {Lines: []line{{cents: 1}}},
		"At":            {At: new(time.Now().In(berlin))},
		"Extra.*":       {Extra: map[string]any{"id": int64(1<<53 + 1)}},
		"":              {Lines: []line{{Name: "a"}}, At: new(time.Now()), Extra: map[string]any{"n": 7}, Exact: *big.NewInt(1), ID: 1<<53 + 1, Cache: line{cents: 1}},
	} {
		step, _ := Await[data](mesh.Topic[None]{Type: rand.Text()}).Apply(func(d *data, _ None) { *d = value }).define(nil)
		var out bytes.Buffer
		inKit := (&advice.Test{Log: zerolog.New(&out)}).Context(t.Context())
		inspect := Definition[data]{}.advised(inKit, flowstate.Definition{}).Inspect
		_, err = step.Events[0].Apply([]byte(`{}`), flowstate.Answer{Payload: []byte(`{}`), Inspect: inspect})
		if log := logOf(func() { warnOfLoss(t.Context(), rand.Text(), &value) }); log != "" {
			t.Errorf("outside a test kit, the log has %q", log)
		}
		log := out.String()
		if err != nil || (log == "") != (field == "") || log != "" && !strings.Contains(log, `"`+field+`"`) {
			t.Errorf("got %v and the log %q, want the field %q", err, log, field)
		}
	}
}

func TestConversionThatForgetsAFieldIsLogged(t *testing.T) {
	type data struct{ Amount, Fee int }
	for converted, want := range map[data]string{{Amount: 1}: `"Fee"`, {Amount: 1, Fee: 2}: ""} {
		def := Definition[data]{Name: rand.Text(), Convert: func(json.RawMessage) (data, error) { return converted, nil }}
		var err error
		log := logOf(func() { _, _, err = def.read([]byte(`{"Cents":1,"Charge":2}`), []string{}) })
		if err != nil || (log == "") != (want == "") || !strings.Contains(log, want) {
			t.Errorf("%+v: got %v and the log %q, want %q", converted, err, log, want)
		}
	}
}

func TestDurationWithoutAUnitIsNamed(t *testing.T) {
	await := Await[None](mesh.Topic[None]{Type: "paid"})
	for d, refused := range map[time.Duration]bool{30: true, 3600: true, time.Nanosecond: false, time.Microsecond: false, time.Millisecond: false} {
		_, err := Definition[None]{Name: "order", Steps: []Step[None]{await.Within(d)}}.compile()
		if refused != (err != nil && strings.Contains(err.Error(), "unit")) {
			t.Errorf("Within(%d): got %v, want a refusal: %t", d, err, refused)
		}
	}
	_, err := Definition[None]{Name: "order", Retention: 30, BarrierRetention: 28, Steps: []Step[None]{await}}.compile()
	if err == nil || !strings.Contains(err.Error(), " Retention is only 30ns") || !strings.Contains(err.Error(), "BarrierRetention is only 28ns") {
		t.Errorf("got %v, want both retentions refused", err)
	}
}
