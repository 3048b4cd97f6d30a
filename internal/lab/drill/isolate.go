//go:build unix

package drill

import (
	"context"
	"errors"

	"jetmesh/internal/retry"
)

// isolate cuts one handler's process off from Postgres, while the others go on.
func (d *drill) isolate(ctx context.Context, f Fault) (err error) {
	d.servers.postgresFaults.Lock()
	defer d.servers.postgresFaults.Unlock()
	links := d.links[f.Target+"/"+postgresServer]
	for _, l := range links {
		l.faults.Lock()
		defer l.faults.Unlock()
		if f.Hard {
			err = errors.Join(err, l.hang())
		} else {
			l.cut()
		}
	}
	_ = retry.Sleep(ctx, f.For) // the links are restored anyway
	for _, l := range links {
		err = errors.Join(err, l.restore())
	}
	return err
}
