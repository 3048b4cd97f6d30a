package workload

import "crypto/sha256"

// SeedVariable is the environment variable that tells the workers the drill's seed.
const SeedVariable = "DRILL_SEED"

// IsFair reports whether a consumer's owner sets FairBy itself in the drill of a seed. Two of three do.
func IsFair(seed, consumer string) bool {
	return sha256.Sum256([]byte(seed + " " + consumer))[0]%3 > 0
}
