package relay

import (
	"math"
	"time"

	"jetmesh/internal/retry"
)

// modeChooser chooses between single messages and atomic batches by measuring both during a backlog.
type modeChooser struct {
	fixed       bool          // a test has fixed the publish mode
	batches     bool          // the current mode: true for atomic batches, false for single messages
	began       time.Time     // first ack of the current measurement; zero before that ack
	n           int           // messages acked since began
	modes       [2]modeRate   // measured rates of single messages [0] and of batches [1]
	losses      int           // consecutive measurements in which the other mode was better
	rechecks    int           // measurements of single messages since they last reached fastSingleRate
	pause       time.Duration // backoff from the last rejected batch to the next trial
	fastAt      time.Time     // when single messages last reached fastSingleRate
	unsupported bool          // the stream has atomic batches disabled
}

type modeRate struct {
	rate float64 // messages per second, averaged; 0: not known
	at   time.Time
}

// window returns how many messages may be in flight. The window is small during a trial of single messages, because a
// full window of them must still be acked at the slow rate when the trial ends. The window grows with the round trip,
// to cover the messages in transit on the network: enough for 100,000 per second, or a third of that during a trial.
func (p *modeChooser) window(limit int, roundTrip time.Duration) int {
	if p.batches {
		return limit
	}
	travelling := int(roundTrip / (10 * time.Microsecond))
	limit = min(limit, maxSingleInFlight+travelling)
	if p.fixed || p.unsupported || p.modes[0].rate > 0 && !p.batchesWin() {
		return limit
	}
	return min(limit, max(minTrialMessages, p.n-minTrialMessages)+travelling/3)
}

// batchesWin reports whether batches are so much faster that they justify twice the work for the server.
func (p *modeChooser) batchesWin() bool { return p.modes[1].rate > 1.5*p.modes[0].rate }

// staleAfter is the age at which the rate of single messages is measured again. A cold or busy machine can make single
// messages look slow, and choosing batches by mistake costs a third of the throughput. So if batches are only a little
// faster, the measurement is repeated soon, and less often each time it confirms the choice.
func (p *modeChooser) staleAfter() time.Duration {
	lead := p.modes[1].rate / p.modes[0].rate
	return time.Duration(min(float64(minTrialTime)*lead*lead*math.Pow(4, float64(p.rechecks)), float64(trialInterval)))
}

func (p *modeChooser) index(batches bool) int {
	if batches {
		return 1
	}
	return 0
}

func (p *modeChooser) switchTo(batches bool) {
	p.batches = batches
	p.began = time.Time{}
	p.n = 0
	p.losses = 0
}

// idle discards the current measurement, because the reader has run out of events.
func (p *modeChooser) idle() {
	p.began = time.Time{}
	p.n = 0
	if !p.fixed && p.batches && p.modes[1].rate == 0 {
		p.switchTo(false) // an unfinished trial of batches proves nothing
	}
}

// acked counts n messages acked in the given mode. When a measurement is complete, it may switch modes.
func (p *modeChooser) acked(batches bool, n int, now time.Time) {
	if batches != p.batches || p.unsupported || p.fixed {
		return
	}
	if p.began.IsZero() {
		p.began = now
		p.n = 0
		return
	}
	p.n += n
	took := now.Sub(p.began)
	if p.n < minTrialMessages || took < minTrialTime {
		return
	}
	present, other := &p.modes[p.index(batches)], p.modes[p.index(!batches)]
	rate := float64(p.n) / took.Seconds()
	if !batches && rate >= fastSingleRate {
		p.fastAt = now
		p.modes[1] = modeRate{}
		p.rechecks = 0
	}
	if present.rate > 0 && now.Sub(present.at) < trialInterval {
		rate = (rate + present.rate) / 2
	}
	*present = modeRate{rate, now}
	p.began = now
	p.n = 0
	rest := trialInterval
	if other.rate == 0 {
		rest = p.pause
	} else if batches && p.batchesWin() {
		rest = p.staleAfter()
	}
	if batches {
		p.pause = 0
	}
	switch {
	case now.Sub(p.fastAt) < fastHoldTime:
	case now.Sub(other.at) > rest:
		p.rechecks += p.index(batches)
		p.switchTo(!batches)
	case p.batchesWin() == batches:
		p.losses = 0
	default:
		p.losses++
		if p.losses > 1 { // require two losses, so that one disk stall does not switch modes
			p.switchTo(!batches)
		}
	}
}

// refused falls back to single messages after the server has refused a batch, and delays the next trial.
func (p *modeChooser) refused(err error, now time.Time) {
	if p.fixed {
		return
	}
	p.unsupported = p.unsupported || atomicDisabled(err)
	if p.batches { // back off only once for batches that were in flight together
		p.pause = retry.Next(p.pause, batchRetryBase, trialInterval)
		p.switchTo(false)
	}
	p.modes[1] = modeRate{0, now}
}

// updateMode calls count, which updates the modeChooser, and logs any resulting switch between batches and single
// messages.
func (p *publisher) updateMode(count func(now time.Time)) {
	mode := &p.s.mode
	before := mode.batches
	count(time.Now())
	if mode.batches != before {
		p.s.log.Debug().Bool("batches", mode.batches).Float64("single_per_s", mode.modes[0].rate).Float64("batch_per_s", mode.modes[1].rate).Dur("pause", mode.pause).
			Msg("switching between batches and single messages for the backlog")
	}
}

// idle discards the running throughput measurement, because the reader has run out of events.
func (p *publisher) idle() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.updateMode(func(time.Time) { p.s.mode.idle() })
}
