package natsrights

import "strings"

const plainAPI, plainKV = "$JS.API.", "$KV."

// InDomain returns the subject by which a request to the JetStream API, or a write to a bucket, reaches a JetStream
// domain. The plain subjects do not cross a leaf node's link. Other subjects, acks among them, do, and are returned
// unchanged, as is every subject if domain is "".
func InDomain(domain, subject string) string {
	if domain == "" {
		return subject
	}
	if rest, isAPI := strings.CutPrefix(subject, plainAPI); isAPI {
		return "$JS." + domain + ".API." + rest
	}
	if strings.HasPrefix(subject, plainKV) {
		return "$JS." + domain + ".API." + subject
	}
	return subject
}

// Plain is the inverse of [InDomain], for any domain. Compare denied subjects in this form: a server may add or remove
// a domain before it checks permissions. An ack gets its short form.
func Plain(subject string) string {
	if IsLongAck(subject) {
		return ackPrefix + strings.SplitN(subject, ".", 5)[4]
	}
	rest, isJS := strings.CutPrefix(subject, "$JS.")
	if !isJS {
		return subject
	}
	domain, rest, _ := strings.Cut(rest, ".")
	rest, inDomain := strings.CutPrefix(rest, "API.")
	switch {
	case !inDomain, domain == "ACK":
		return subject
	case strings.HasPrefix(rest, plainKV):
		return rest
	}
	return plainAPI + rest
}
