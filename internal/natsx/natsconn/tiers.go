package natsconn

import (
	"fmt"

	"github.com/nats-io/nats.go/jetstream"
)

// codeNoTier is JetStream's error code for a stream or consumer whose number of replicas the account has no tier for.
const codeNoTier = 10120

// TierOf returns the limits and the usage that apply to streams with the given replicas. name is "" if the account has
// no tiers, and ok is false if it has only other ones.
func TierOf(account *jetstream.AccountInfo, replicas int) (tier jetstream.Tier, name string, ok bool) {
	if len(account.Tiers) == 0 {
		return account.Tier, "", true
	}
	name = fmt.Sprintf("R%d", replicas)
	tier = account.Tiers[name]
	return tier, name, tier.Limits.MaxStore != 0 // a tier without file storage is of no use
}
