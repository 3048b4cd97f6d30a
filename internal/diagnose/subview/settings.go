package subview

import (
	"cmp"
	"reflect"
	"slices"
	"time"

	"jetmesh/admin/client"
	"jetmesh/internal/natsx/roster"
)

// settingsOf groups a subscription's living processes by their settings, which may differ during a deploy.
func settingsOf(subscription string, processes []roster.Process, now time.Time) (list []client.SubscriptionSettings) {
	for _, p := range processes {
		info := p.Subscription(subscription)
		if info == nil || now.Sub(p.SeenAt) > roster.GoneAfter {
			continue
		}
		own := client.SubscriptionSettings{
			TimeoutSeconds: info.Timeout.Seconds(), RetryForSeconds: info.RetryFor.Seconds(),
			MaxAttempts: max(info.MaxRetries, 1), Concurrency: info.Concurrency, SharedConnections: info.SharedConnections,
			LimitConcurrency: info.LimitConcurrency, LimitRate: info.LimitRate,
		}
		if info.LimitRate > 0 {
			own.LimitPerSeconds = cmp.Or(info.LimitPer, time.Second).Seconds()
		}
		i := slices.IndexFunc(list, func(other client.SubscriptionSettings) bool {
			other.Instances = nil
			return reflect.DeepEqual(other, own)
		})
		if i < 0 {
			i = len(list)
			list = append(list, own)
		}
		list[i].Instances = append(list[i].Instances, p.Instance)
	}
	return list
}
