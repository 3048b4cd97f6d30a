package subhealth

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"jetmesh/internal/natsx/roster"
)

type processWait struct {
	roster.Wait
	instance string
}

// waitsOf returns the waits of the running processes by subscription, one for each database.
func waitsOf(processes []roster.Process, now time.Time) map[string][]processWait {
	waits := map[string][]processWait{}
	for _, p := range processes {
		if p.Stopping || now.Sub(p.SeenAt) > roster.GoneAfter {
			continue
		}
		for _, w := range p.Waits {
			if !slices.ContainsFunc(waits[w.Subscription], func(known processWait) bool { return known.Database == w.Database }) {
				waits[w.Subscription] = append(waits[w.Subscription], processWait{w, p.Instance})
			}
		}
	}
	return waits
}

func (s *subject) division() {
	if division := s.divisions[s.sub.Name]; division.Unwanted {
		s.add(Condition{
			State: Divided, Level: Attention, Since: division.Since, Facts: map[string]any{"databases": division.Databases},
			Evidence: "runs on several databases, and each gets only some of its events: " + s.ErrorText(strings.Join(division.Databases, ", ")),
			Remedy:   roster.ChooseRemedy(s.sub.Name),
		})
	}
	for _, w := range s.waits[s.sub.Name] {
		why := "it is bound to " + w.BoundTo + ", and the process uses " + w.Database
		switch {
		case w.Error != "":
			why = "it is bound to " + w.BoundTo + ", and the process cannot tell which database it uses: " + w.Error
		case w.IsCopy:
			why += "; one is a copy of the other"
		}
		s.add(Condition{
			State: Divided, Level: attentionIf(!w.MayReplace || s.Now.Sub(w.Since) >= UnservedAfter), Since: w.Since, Remedy: w.Remedy(),
			Evidence: fmt.Sprintf("gives process %s no events, because of its database: %s", w.instance, s.ErrorText(why)),
			Facts:    map[string]any{"instance": w.instance, "database": w.Database, "boundTo": w.BoundTo},
		})
	}
}
