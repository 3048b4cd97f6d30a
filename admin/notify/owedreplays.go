package notify

import "jetmesh/internal/diagnose/subhealth"

// owedReplayProblems finds the webhook endpoints that are owed a replay. That does not end by itself, so it is never
// early.
func (s *survey) owedReplayProblems(bySubscription map[string][]subhealth.Endpoint) (problems []problem, err error) {
	for name, list := range bySubscription {
		for _, c := range list[0].OwedReplay() {
			created, err := s.endpoints()
			if err != nil {
				return nil, err
			}
			e := created[name]
			advice := "replay them, which repeats delivered events too"
			if list[0].Owed.Unsent() != "" {
				advice = "tell the partner, then end this alarm with the command below"
			}
			problems = append(problems, problem{
				Key: name, Name: "endpoint " + e.Name, ID: "owed-replay", Consumers: e.Consumers,
				Advice: advice + "; or decline all owed replays with `jetmesh recover --decline-replays`.\n" + c.Replay,
				Cause:  Cause{Text: shortLine("It " + c.Evidence + "."), Since: c.Since, Link: s.link(nil, "webhooks", c.Endpoint)},
			})
		}
	}
	return problems, nil
}
