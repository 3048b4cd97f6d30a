package roster

import (
	"fmt"
	"slices"
)

// CheckReadModel returns an error if a process runs a subscription, but would not keep to a new run of its consumer.
func CheckReadModel(processes []Process, subscription, consumer string) error {
	for _, p := range processes {
		if s := p.Subscription(subscription); s != nil && !slices.Contains(s.ReadModels, consumer) {
			return fmt.Errorf("%s runs in %s without outbox.OnReset: deploy that to all its processes, or rebuild without a reset", consumer, p.Instance)
		}
	}
	return nil
}
