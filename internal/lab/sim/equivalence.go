package sim

import (
	"slices"
)

// Twin returns a history that must end like h: the same, with other drivers, batches and numbers of processes. It returns
// nil if h has races, because of faults, operators or keys that two outboxes share.
func Twin(h History) History {
	racing := []string{"subscribe", "unsubscribe", "add-type", "retain", "set+created=now", "set+renamed=now"}
	if slices.ContainsFunc(h.used(), func(f *feature) bool { return !isQuiet(f) }) || slices.ContainsFunc(racing, h.has) ||
		h.has("script=hang") || h.has("script=stuck") || h.has("script=panic") || h.has("script=slow") || h.has("script=long") { // a batch of mail would run again as a whole
		return nil
	}
	twin := slices.Clone(h)
	for _, pair := range [][2]string{{"driver=sql", "driver=pgx"}, {"batch=3", "batch=0"}, {"handlers=3", "handlers=1"}} {
		if h.has("set+" + pair[0]) {
			pair[0] = pair[1]
		}
		twin = append(twin, line{"set", pair[0]})
	}
	return twin
}

func isQuiet(f *feature) bool {
	return slices.Contains([]*feature{&basics, &defaultSettings, &transactions, &failures, &ordering, &batches, &limits, &topics, &outboxes}, f)
}
