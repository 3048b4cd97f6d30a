package bridge

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5"

	"jetmesh/mesh"
	"jetmesh/saga"
	"jetmesh/saga/command"
)

// ErrStale: the status that is asked for is older than the present one.
var ErrStale = errors.New("its status has changed since")

// A Guard keeps an old status from taking the place of a newer one. The zero value allows everything.
type Guard struct {
	Expected string // status that there must be now
	Version  int64  // of what the new status was decided about; a higher one is refused
}

// Check compares the guard with what is there now.
func (g Guard) Check(status string, version int64) error {
	if g.Expected != "" && g.Expected != status || g.Version != 0 && g.Version < version {
		return fmt.Errorf("%w: it is %s at version %d", ErrStale, status, version)
	}
	return nil
}

// A Status is what an update-status command asks for.
type Status struct {
	ID     string
	Status string
	Guard
	*Fields // the rest of the payload
}

// UpdateStatus is the command that gives something another status, as somebody decided who saw it at a version. Type is the command's, such as
// blog.comment.update-status. Enqueuing it twice makes one command.
func UpdateStatus(commandType, aggregateType, id, from, to string, version int64) command.Command {
	names := strings.Split(commandType, ".") // consumer, resource, action
	payload, _ := json.Marshal(map[string]string{"status": to, "expectedStatus": from})
	return command.Command{
		Consumer: names[0], Type: commandType, AggregateType: aggregateType, AggregateID: id,
		IdempotencyKey: mesh.Keyf("%s:%s:update-status:%s-v%d", names[0], names[1], id, version), Payload: payload,
	}
}

// OnStatus makes the handler of an update-status command. ids are the names of the id in the payload; without any of them it is the
// command's aggregate id. allowed are the statuses that may be asked for.
//
// set succeeds if the status is there already. It is called again if it returns [saga.ErrConflict], since somebody else has saved
// something meanwhile.
func OnStatus(consumer, commandType string, ids, allowed []string, set func(context.Context, Status) error) command.Handler {
	return command.On(consumer, commandType, func(ctx context.Context, d command.Delivery[Fields]) error {
		s := Status{Fields: &d.Data}
		s.ID = cmp.Or(s.Text(ids...), d.AggregateID)
		s.Status = s.Text("status", "currentStatus")
		s.Expected = s.Text("expectedStatus", "previousStatus")
		if version := s.Text("version"); version != "" {
			var err error
			if s.Version, err = strconv.ParseInt(version, 10, 64); err != nil {
				s.errs = append(s.errs, fmt.Errorf("version: %w", err))
			}
		}
		if !slices.Contains(allowed, s.Status) {
			s.errs = append(s.errs, fmt.Errorf("status is %q, allowed are %q", s.Status, allowed))
		}
		if err := s.Err(); err != nil {
			return err
		}
		for {
			err := set(ctx, s)
			switch {
			case errors.Is(err, saga.ErrConflict):
				continue
			case errors.Is(err, ErrStale), errors.Is(err, pgx.ErrNoRows):
				return mesh.Permanent(err)
			}
			return err
		}
	})
}
