package embedded

import (
	"context"
	"os"
	"time"

	"jetmesh/internal/diagnose/lasterror"
)

// lossFile exists from the loss of a store until an operator deletes it. Nothing else can tell that all is repaired.
const lossFile = "lost"

const (
	lossText  = "the settings of `jetmesh subs set` and pauses without a copy in Postgres have ended"
	lossSteps = "repeat `jetmesh subs set`, check your pauses in `jetmesh subs ls`, " +
		"and complete any rule or endpoint that `jetmesh rules ls` or `jetmesh webhooks ls` shows as disabled"
)

// watchLoss reports a lost store for as long as the folder has the file lossFile.
func (s *Server) watchLoss(ctx context.Context, dir *folder) (stop func()) {
	report := lasterror.Report{Role: lasterror.Store, Remedy: lossSteps + "; then delete " + dir.file(lossFile)}
	return s.watch(ctx, report, func(context.Context) (string, time.Time) {
		info, err := os.Stat(dir.file(lossFile))
		if err != nil {
			return "", time.Time{}
		}
		return lossText, info.ModTime()
	})
}
