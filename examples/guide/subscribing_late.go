package guide

import (
	"context"
	"time"

	"jetmesh/mesh"
)

// A Bank remembers a key for a short time, and a transfer's reference for ever.
type Bank interface {
	Transfer(ctx context.Context, key, reference string, cents int64) error
	HasTransfer(ctx context.Context, reference string) (bool, error)
}

var PayoutDue = mesh.Topic[Payment]{Type: "payout.due", AggregateType: "seller"}

func Payouts(bank Bank) mesh.Subscription {
	return mesh.Handle(PayoutDue.Subscriber("payouts", mesh.FromNow),
		func(ctx context.Context, d mesh.Delivery[Payment]) error {
			key, reference := d.PublishedID(), d.PublishedID()
			paid, err := bank.HasTransfer(ctx, reference)
			if err != nil || paid {
				return err
			}
			return bank.Transfer(ctx, key, reference, d.Data.Cents)
		})
}

type LoginCode struct{ To, Code string }

var SendLoginCode = mesh.Route[LoginCode]{Consumer: "login-codes", Type: "login-code.send", AggregateType: "user"}

func LoginCodes(mailer Mailer) mesh.Subscription {
	codes := mesh.Handle(SendLoginCode, func(ctx context.Context, d mesh.Delivery[LoginCode]) error {
		if time.Since(d.Time) > 10*time.Minute {
			d.Note("not sent: the code has expired")
			return nil
		}
		return mailer.Send(ctx, d.PublishedID(), d.Data.To, "Your code is "+d.Data.Code)
	})
	codes.Unordered = true // a new code need not wait for a failed one
	return codes
}
