package guide

import (
	"context"
	"encoding/json"
	"fmt"
	"math"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/saga/flow"
)

// Arrived says that a customer has come to the appointment.
var Arrived = mesh.Topic[struct{}]{Type: "customer.arrived", AggregateType: "appointment"}

type Visit struct {
	At    time.Time
	Price int64 // in cents; in euros before version 1
}

var Appointment = flow.Definition[Visit]{
	Name: "appointment", Version: 1, Upgrade: upgradeVisit,
	BarrierRetention: 366 * 24 * time.Hour, // for how long the payment can be refunded
	Steps: []flow.Step[Visit]{
		flow.Ask(CollectPayment, func(v Visit) Payment { return Payment{v.Price} }).Undo(Refund),
		flow.Await[Visit](Arrived).Until(func(v Visit) time.Time { return v.At }),
	},
}

func upgradeVisit(from int, stored json.RawMessage) (Visit, error) {
	if from != 0 {
		return Visit{}, fmt.Errorf("no upgrade from version %d", from)
	}
	var old struct {
		At    time.Time
		Price float64
	}
	err := json.Unmarshal(stored, &old)
	return Visit{At: old.At, Price: int64(math.Round(old.Price * 100))}, err
}

func MoveAppointment(ctx context.Context, box outbox.Client[pgx.Tx], id string, to time.Time) error {
	return box.InTx(ctx, func(ctx context.Context, tx pgx.Tx) error {
		return flow.New(box, Appointment).Update(ctx, tx, id, func(v *Visit) { v.At = to })
	})
}

// A Money is the payload of the second version of the payment's request.
type Money struct {
	Currency string
	Amount   int64
}

var (
	CollectMoney = flow.Request[Money, string]{Consumer: "payments", Type: "payment.collect.v2"}
	RefundMoney  = flow.Undo[Money]{Consumer: "payments", Type: "payment.refund.v2"}
)

var AppointmentV2 = flow.Definition[Visit]{
	Name: "appointment", Version: 2, BarrierRetention: 366 * 24 * time.Hour,
	Upgrade: func(from int, stored json.RawMessage) (v Visit, err error) {
		if from != 1 {
			return upgradeVisit(from, stored)
		}
		err = json.Unmarshal(stored, &v) // only the request has changed
		return v, err
	},
	Steps: []flow.Step[Visit]{
		flow.Ask(CollectMoney, func(v Visit) Money { return Money{"EUR", v.Price} }).
			Undo(RefundMoney).Replaces(Appointment.Steps[0]),
		Appointment.Steps[1],
	},
}
