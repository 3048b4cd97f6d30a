package meshmap

import (
	"maps"
	"slices"
	"strings"

	"jetmesh/admin/client"
)

// servicesOf sums up the types by service. Each of the given outboxes is a service, even without events.
func servicesOf(all []client.MapType, outboxes []client.OutboxAnswer) []client.MapService {
	byName := map[string]*client.MapService{}
	of := func(name string) *client.MapService {
		if byName[name] == nil {
			byName[name] = &client.MapService{Name: name, Subscriptions: []string{}, SendsTo: []string{}}
		}
		return byName[name]
	}
	for _, o := range outboxes {
		of(o.Name)
	}
	for i := range all {
		t := &all[i]
		wrote, handled, lost := map[string]bool{}, map[string]bool{}, map[string]bool{}
		for _, w := range t.Writers {
			s := of(w.Service)
			s.OutPerMinute = round(s.OutPerMinute + w.PerMinute)
			wrote[w.Service] = true
			if slices.ContainsFunc(t.Unhandled, func(u client.MapUnhandled) bool { return w.Consumer == "" || w.Consumer == u.Consumer }) {
				lost[w.Service] = true
			}
		}
		for _, h := range t.Handlers {
			s := of(h.Service)
			s.InPerMinute = round(s.InPerMinute + h.PerMinute)
			s.Retrying += h.Retrying
			s.Exhausted += h.Exhausted
			if h.State != client.MapMissing {
				handled[h.Service] = true
			}
			if h.Idle {
				s.Idle++
			}
			if h.Subscription != "" {
				s.Subscriptions = append(s.Subscriptions, h.Subscription)
			}
			for _, from := range h.From {
				of(from.Service).SendsTo = append(of(from.Service).SendsTo, h.Service)
			}
		}
		for name := range wrote {
			of(name).Writes++
		}
		for name := range handled {
			of(name).Handles++
		}
		for name := range lost {
			of(name).Unhandled++
		}
	}
	list := []client.MapService{}
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		s := byName[name]
		slices.Sort(s.Subscriptions)
		slices.Sort(s.SendsTo)
		s.Subscriptions = slices.Compact(s.Subscriptions)
		s.SendsTo = slices.Compact(s.SendsTo)
		list = append(list, *s)
	}
	return list
}

// narrow keeps the types that match all parameters, and their services. The services' figures stay those of the whole
// map.
func narrow(m client.MeshMap, p client.GetMapParams) client.MeshMap {
	if p.Focus == "" && p.Search == "" && !p.Flagged {
		return m
	}
	search, kept := strings.ToLower(p.Search), map[string]bool{p.Focus: true}
	m.Types = slices.DeleteFunc(m.Types, func(t client.MapType) bool {
		names := namesOf(&t)
		flagged := len(t.Unhandled) > 0 || slices.ContainsFunc(t.Handlers, func(h client.MapHandler) bool { return h.Idle })
		found := slices.ContainsFunc(names, func(name string) bool { return strings.Contains(strings.ToLower(name), search) })
		if !found || p.Flagged && !flagged || p.Focus != "" && !slices.Contains(names, p.Focus) {
			return true
		}
		for _, name := range names {
			kept[name] = true
		}
		return false
	})
	m.Services = slices.DeleteFunc(m.Services, func(s client.MapService) bool { return !kept[s.Name] })
	return m
}

// namesOf lists a type's name, and those of its services, subscriptions and consumers.
func namesOf(t *client.MapType) []string {
	names := []string{t.EventType}
	for _, w := range t.Writers {
		names = append(names, w.Service, w.Consumer)
	}
	for _, h := range t.Handlers {
		names = append(names, h.Service, h.Subscription, h.Consumer)
	}
	for _, u := range t.Unhandled {
		names = append(names, u.Service, u.Subscription, u.Consumer)
	}
	return names
}
