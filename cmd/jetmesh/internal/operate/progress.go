package operate

import (
	"fmt"
	"io"

	"github.com/vbauerster/mpb/v8"
	"github.com/vbauerster/mpb/v8/decor"

	"jetmesh/admin/client"
	"jetmesh/internal/text/quantity"
)

// Progress displays a job's progress. Call End once, after the last Show.
type Progress interface {
	Show(client.Job)
	End()
}

// NewProgress returns a progress bar for a terminal. Other output gets one line for every 10 %.
func NewProgress(w io.Writer, terminal bool) Progress {
	if terminal {
		return &barProgress{w: Unescaped(w)}
	}
	return &lineProgress{w: w, tenth: -1}
}

type lineProgress struct {
	w     io.Writer
	tenth int
}

func (l *lineProgress) Show(job client.Job) {
	if job.Total == 0 {
		return
	}
	if tenth := 10 * job.Done / job.Total; tenth > l.tenth {
		l.tenth = tenth
		fmt.Fprintf(l.w, "job %s: %s of %s (%d %%)\n", Printable(job.Id), quantity.Number(job.Done), quantity.Number(job.Total), 100*job.Done/job.Total)
	}
}

func (l *lineProgress) End() {}

type barProgress struct {
	w   io.Writer
	all *mpb.Progress
	bar *mpb.Bar
}

func (b *barProgress) Show(job client.Job) {
	if b.bar == nil {
		b.all = mpb.New(mpb.WithOutput(b.w), mpb.WithWidth(40))
		b.bar = b.all.New(int64(max(job.Total, 1)), mpb.BarStyle(),
			mpb.PrependDecorators(decor.CountersNoUnit("%d / %d", decor.WCSyncWidth)),
			mpb.AppendDecorators(decor.Percentage(decor.WC{W: 5}), decor.OnComplete(decor.AverageETA(decor.ET_STYLE_GO, decor.WC{W: 8}), "")))
	}
	b.bar.SetCurrent(int64(job.Done))
}

func (b *barProgress) End() {
	if b.bar == nil {
		return
	}
	if !b.bar.Completed() {
		b.bar.Abort(false)
	}
	b.all.Wait()
}
