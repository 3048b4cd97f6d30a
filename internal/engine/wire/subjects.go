package wire

import (
	"strings"

	"jetmesh/internal/engine/check"
	"jetmesh/mesh"
)

// MentionsMesh reports whether subject belongs to the mesh or names one of its streams or buckets, as API requests and
// acks do.
func MentionsMesh(n mesh.Names, subject string) bool {
	if strings.HasPrefix(subject, n.Prefix()+".") {
		return true
	}
	for token := range strings.SplitSeq(subject, ".") {
		bucket := strings.TrimPrefix(token, "KV_")
		if strings.HasPrefix(token, strings.ToUpper(n.Prefix())+"_") || bucket == n.FailuresBucket() || bucket == n.FloorsBucket() || bucket == n.CommandsBucket() ||
			bucket == n.AdminBucket() || bucket == n.RulesBucket() || bucket == n.WebhooksBucket() {
			return true
		}
	}
	return false
}

// ParseEventSubject extracts the consumer and type from an event or replay subject. For any other subject it returns
// "unknown" for both.
func ParseEventSubject(n mesh.Names, subject string) (consumer, eventType string) {
	rest, ok := strings.CutPrefix(subject, n.Prefix()+".events.")
	if !ok {
		rest, ok = strings.CutPrefix(subject, n.Prefix()+".replay.")
		if ok {
			_, rest, ok = strings.Cut(rest, ".")
		}
	}
	consumer, eventType, found := strings.Cut(rest, ".")
	if !ok || !found || check.Consumer(consumer) != nil || check.Type("eventType", eventType) != nil {
		return "unknown", "unknown"
	}
	return consumer, eventType
}

// SubscriptionOf extracts the subscription from a dead letter's subject.
func SubscriptionOf(n mesh.Names, subject string) string {
	subscription, _, _ := strings.Cut(strings.TrimPrefix(subject, n.Prefix()+".dead."), ".")
	return subscription
}
