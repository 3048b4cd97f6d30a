package registry

import (
	"context"

	"jetmesh/internal/natsx/floors"
	"jetmesh/internal/natsx/roster"
	"jetmesh/mesh"
)

// Processes lists the processes that have registered themselves.
func (reg *Registry) Processes(ctx context.Context) ([]roster.Process, error) {
	return roster.List(ctx, reg.Checkpoints.Bucket, reg.bus.Now())
}

// A StopReport is a process's answer to a command that stops its subscription.
type StopReport struct {
	Assignment string `json:"assignment"`
	Instance   string `json:"instance"`
	Stopped    bool   `json:"stopped"` // false while the process's handlers still run
}

func reportKey(subscription, instance string) string {
	return floors.Stopped.Key(subscription + "." + instance)
}

// Report stores this process's answer to a command that stops a subscription.
func (reg *Registry) Report(ctx context.Context, subscription string, r StopReport) error {
	r.Instance = reg.bus.Instance
	return reg.Checkpoints.Set(ctx, reportKey(subscription, mesh.KeyToken(r.Instance)), r)
}
