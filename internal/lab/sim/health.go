package sim

import (
	"errors"
	"slices"

	"jetmesh/admin/client"
)

// checkHealth: at rest, subscriptions, topics, the map and the overview give one verdict, and it is not calm beside a
// dead letter or a pause. No report of a fault outlives the fault.
func checkHealth(w *world, f *facts) {
	admin := w.admin(w.databases[0])
	subs, err := admin.ListSubscriptions(call())
	topics, err2 := admin.ListTopics(call())
	services, err3 := admin.GetMap(call(), client.GetMapParams{})
	overview, err4 := admin.GetOverview(call())
	if err := errors.Join(err, err2, err3, err4); err != nil {
		f.expect("answer", "health", "%v", err)
		return
	}
	checkNoAlarm(w, overview)
	health, attention := map[string]*client.SubscriptionHealth{}, 0
	for _, sub := range subs.Items {
		w.checks("silent", false, sub.Name)
		w.checks("disagree", false, sub.Name)
		health[sub.Name] = sub.Health
		if sub.Health.Level == "attention" {
			attention++
		}
		dead := sub.Kind == "owner" && slices.ContainsFunc(f.rows[w.databases[0]], func(row client.Event) bool {
			return exhausted(row) && slices.Contains(sub.Consumers, row.Consumer)
		})
		if sub.Exists && (dead && sub.Health.Level != "attention" || sub.Paused && sub.Health.Level == "ok") {
			f.expect("silent", "health", "%s is paused or has a dead letter, but it is called %s", sub.Name, sub.Health.State)
		}
	}
	if overview.Health.Attention != attention {
		f.expect("disagree", "health", "%d subscriptions need attention, but the overview counts %d", attention, overview.Health.Attention)
	}
	if attention > 0 && overview.State != "attention" {
		f.expect("silent", "health", "%d subscriptions need attention, but the overview says: %s", attention, overview.Verdict)
	}
	starving := w.phase == healed && stateOf[starvedProcess](w).name != ""
	for _, c := range overview.Causes {
		if c.ErrorCode == "process_failing" && starving {
			continue
		}
		if c.ErrorCode == "process_failing" || c.ErrorCode == "subscription_stalled" || c.ErrorCode == "subscription_starved" {
			f.expect("disagree", "health", "all faults have ended, but the overview says: %s", c.Text)
		}
	}
	ofCopying := []string{"stopped", "rebuilding", "behind", "catching-up", "no-relay"}
	for _, t := range topics.Items {
		for _, s := range t.Subscribers {
			if own := health[s.Subscription]; own != nil && s.Health.State != own.State && !slices.Contains(ofCopying, s.Health.State) {
				f.expect("disagree", "health", "%s is %s, but %s among the topics", s.Subscription, own.State, s.Health.State)
			}
		}
	}
	for _, t := range services.Types {
		for _, h := range t.Handlers {
			if own := health[h.Subscription]; own != nil && h.Health.State != own.State {
				f.expect("disagree", "health", "%s is %s, but %s on the map", h.Subscription, own.State, h.Health.State)
			}
		}
	}
}
