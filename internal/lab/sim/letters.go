package sim

import "jetmesh/admin/client"

func onLetter(discard bool) func(*world, line) bool {
	return func(w *world, l line) bool {
		letters, _ := all(w.adminAt(l).DeadLetters(call()))
		letters = filter(letters, func(d client.DeadLetter) bool { return d.TraceId == l.target() })
		if len(letters) == 0 {
			return false
		}
		return w.decideLetter(w.adminAt(l), letters[number(l.arg("pick"))%len(letters)], discard)
	}
}

func (w *world) decideLetter(api *client.Client, letter client.DeadLetter, discard bool) bool {
	if !discard {
		w.lift(letter.Consumer, letter.TraceId)
		_, err := api.ReplayDeadLetter(call(), letter.Seq, client.ReplayAction{ResetRetries: true})
		return err == nil
	}
	_, err := api.DiscardDeadLetter(call(), letter.Seq, client.Action{Reason: "the history says so"})
	if r := w.reader(letter.Subscription); r != nil && !refused(err) {
		r.excused[letter.TraceId] = "an operator has discarded it"
	}
	return err == nil
}
