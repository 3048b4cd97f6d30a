package doctor

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/engine/topology"
	"jetmesh/internal/text/quantity"
	"jetmesh/internal/webhooks/hookstream"
	"jetmesh/mesh"
)

// checkStreams compares the existing streams with the required ones. It accepts any size.
var checkStreams = check{"streams.configuration", func(ctx context.Context, e *examination) ([]Finding, error) {
	err := engine.Of(e.m).Topology.VerifyTopology(ctx, mesh.Topology{})
	if err == nil {
		return []Finding{ok("streams and buckets are configured correctly")}, nil
	}
	var findings []Finding
	var other []error
	for _, err := range flattenErrors(err) {
		var wrong *meshtype.TopologyError
		switch {
		case !errors.As(err, &wrong):
			other = append(other, err)
		case wrong.Missing:
			f := ok("does not exist").level(Error, "run `jetmesh topology apply` as the admin user; if NATS has lost its store, run `jetmesh recover` instead").fact("missing", true)
			f.harm = failsProcesses
			f.Subject = wrong.Stream
			findings = append(findings, f)
		default:
			f := ok("differs: %s", strings.Join(wrong.Fields, "; ")).
				level(Error, "change the setting with the nats CLI; if NATS cannot change it, create the stream again").fact("differences", wrong.Fields)
			f.Subject = wrong.Stream
			findings = append(findings, f)
		}
	}
	return findings, errors.Join(other...)
}}

// flattenErrors returns the individual errors of a possibly joined error.
func flattenErrors(err error) []error {
	joined, ok := err.(interface{ Unwrap() []error })
	if !ok {
		return []error{err}
	}
	var all []error
	for _, e := range joined.Unwrap() {
		all = append(all, flattenErrors(e)...)
	}
	return all
}

const (
	streamFullWarningRatio = 0.8 // of the size limit; above it the relay trims handled events before their retention ends
	streamFullErrorRatio   = 0.9 // above this fraction, new commands are refused
)

var checkStreamSpace = check{"streams.state", func(ctx context.Context, e *examination) ([]Finding, error) {
	infos, err := engine.Of(e.m).Topology.Streams(ctx)
	var findings []Finding
	for _, info := range infos {
		f := streamSpaceFinding(info, e.m.Names)
		if info.Cluster != nil && info.Config.Replicas > 1 {
			f = f.fact("leader", info.Cluster.Leader)
		}
		findings = append(findings, f)
	}
	return append(findings, replicaFindings(infos)...), err
}}

// streamSpaceFinding reports how full a stream is, and how to free space in it.
func streamSpaceFinding(info *jetstream.StreamInfo, names mesh.Names) Finding {
	name, used, limit := info.Config.Name, int64(info.State.Bytes), info.Config.MaxBytes
	f := ok("%s, %s", quantity.Of(info.State.Msgs, "message"), formatBytes(used)).
		fact("messages", info.State.Msgs).fact("bytes", used).fact("maxBytes", limit).fact("replicas", info.Config.Replicas)
	f.Subject = name
	if limit <= 0 {
		return f
	}
	share := float64(used) / float64(limit)
	f.Found += fmt.Sprintf(" of %s (%.0f %%)", formatBytes(limit), 100*share)
	if topology.IsFitted(info.Config) {
		f.Found += "; it is small because NATS had no more room, see `jetmesh topology apply --change --size " + name + "=BYTES`"
	}
	if info.Config.Discard == jetstream.DiscardOld {
		f.Found += "; when full, it drops the oldest messages"
		if name == names.AuditStream() && share > streamFullErrorRatio {
			return f.level(Warning, "audit entries are dropped early, the oldest is from %s: raise max_bytes", info.State.FirstTime.UTC().Format(time.DateOnly))
		}
		return f
	}
	if left := timeUntilFull(share, info.TimeStamp.Sub(info.State.FirstTime)); left > 0 {
		f.Found += fmt.Sprintf("; if nothing is removed it is full in %s, at the rate since its oldest message", formatAge(left))
		f = f.fact("fullInSeconds", seconds(left))
	}
	if name == hookstream.Of(names).Queues() && share > 0.5 {
		return f.level(Warning, "each endpoint's queue is cut to 100 events: fix or remove unreachable endpoints, or run `jetmesh topology apply --change --webhook-queue-bytes BYTES`")
	}
	advice := map[string]string{
		names.EventsStream():           "let its subscribers catch up, see subscription.lag: when it is full the relay pauses",
		names.DeadStream():             "replay or discard dead letters, see `jetmesh dead ls`",
		names.OutcomesStream():         "run the relays that read it, see outboxes.unread",
		"KV_" + names.FailuresBucket(): "replay or skip failed events, see `jetmesh events summary`: that frees their failure records",
		"KV_" + names.CommandsBucket(): "execute or skip the waiting commands, see `jetmesh commands ls`; finished commands expire after their retention. Above 90 % new commands are refused",
		"KV_" + names.AdminBucket():    "finished jobs expire after 7 days, stored responses after one day",
		"KV_" + names.RulesBucket():    "fix the notification receivers, see `jetmesh rules test`; sent notifications expire with their dedupe window",
		"KV_" + names.WebhooksBucket(): "delete webhook endpoints that nobody needs, see `jetmesh webhooks ls`",
	}[name]
	if advice != "" {
		advice += "; or "
	}
	advice += "give it a larger max_bytes: `jetmesh topology apply --change --size " + name + "=BYTES`"
	switch {
	case share > streamFullErrorRatio:
		return f.level(Error, "%s", advice)
	case share > streamFullWarningRatio:
		return f.level(Warning, "%s", advice)
	}
	return f
}

// timeUntilFull extrapolates when a stream will be full, given that it took since to reach share of its limit. It
// returns 0 if the stream is under half full, already full, or less than an hour old.
func timeUntilFull(share float64, since time.Duration) time.Duration {
	if share < 0.5 || share >= 1 || since < time.Hour {
		return 0
	}
	return time.Duration(float64(since) * (1 - share) / share)
}

var checkAccountSpace = check{"nats.storage", func(ctx context.Context, e *examination) ([]Finding, error) {
	info, err := e.m.JetStream().AccountInfo(ctx)
	if err != nil {
		return nil, fmt.Errorf("ask for JetStream's limits: %w", err)
	}
	if len(info.Tiers) == 0 {
		return []Finding{accountSpaceFinding(info.Tier, "max_file")}, nil
	}
	var findings []Finding
	for _, name := range slices.Sorted(maps.Keys(info.Tiers)) {
		if tier := info.Tiers[name]; tier.Limits.MaxStore != 0 {
			if replicas, _ := strconv.ParseUint(strings.TrimPrefix(name, "R"), 10, 8); replicas > 1 {
				tier.Store /= replicas // the usage counts every replica, and the limit one
			}
			f := accountSpaceFinding(tier, "disk storage in tier "+name)
			f.Subject = name
			findings = append(findings, f)
		}
	}
	return findings, nil
}}

// accountSpaceFinding reports how full an account, or one of its tiers, is. setting names the limit.
func accountSpaceFinding(info jetstream.Tier, setting string) Finding {
	used, limit := int64(info.Store), info.Limits.MaxStore
	f := ok("%s stored, the account has no limit. NATS does not report free disk space to clients", formatBytes(used)).
		fact("bytes", used).fact("maxBytes", limit).fact("reservedBytes", info.ReservedStore)
	if limit > 0 {
		share := float64(used) / float64(limit)
		f.Found = fmt.Sprintf("%s stored of the account's %s (%.0f %%), %s reserved", formatBytes(used), formatBytes(limit), 100*share, formatBytes(int64(info.ReservedStore)))
		switch {
		case share > streamFullErrorRatio:
			f = f.level(Error, "raise the account's %s: when it is full, no event is sent", setting)
		case share > streamFullWarningRatio:
			f = f.level(Warning, "raise the account's %s before it is full", setting)
		}
	}
	return f
}
