//go:build defaults

package main

import (
	"jetmesh/mesh"
	"jetmesh/outbox/service"
)

func init() {
	adoptDefaults = func(cfg *service.Config) {
		cfg.Defaults = mesh.Defaults{Release: "0.8", Tenant: "tenant"}
		for i := range cfg.Subscriptions {
			cfg.Subscriptions[i].MaxAttempts = 0 // it would win over the default RetryFor
		}
	}
}
