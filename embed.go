package jetmesh

import _ "embed"

// NATSConf is nats.conf: the configuration that the embedded server loads and
// that a server of your own can start from.
//
//go:embed nats.conf
var NATSConf []byte

// WebhookGuide is the page for partners who receive webhooks.
//
//go:embed docs/reference/receiving-webhooks.md
var WebhookGuide string
