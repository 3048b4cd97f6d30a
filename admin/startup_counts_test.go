//go:build full

package admin_test

import (
	"net/http"
	"testing"
	"time"

	"jetmesh/admin"
	"jetmesh/admin/client"
	"jetmesh/webhook"
	"jetmesh/webhook/endpoints"
)

func TestEndpointsHaveNoCountsUntilTheServerHasReadThem(t *testing.T) {
	incident(t, func(t *testing.T, o *onCall) {
		m := o.NewMesh()
		e := endpoints.Endpoint{Name: "acme", Consumers: []string{"orders"}, Settings: webhook.Endpoint{URL: "https://acme.example/hook", Signing: new(false)}}
		if _, err := endpoints.NewRegistry(m).Create(t.Context(), e, "ann"); err != nil {
			t.Fatal(err)
		}
		a, err := admin.New(admin.Config{DB: o.Pool, Mesh: m, Logger: o.Log, Hosts: []string{"example.com"},
			Login: func(*http.Request) (*admin.User, error) {
				return &admin.User{Name: "ann", Permissions: []string{"*"}}, nil
			}})
		if err != nil {
			t.Fatal(err)
		}
		o.api = a.Handler("")
		if got := look[client.WebhookEndpointList](o, "/webhook-endpoints").Items[0]; got.Counts != nil || got.Health != nil {
			t.Errorf("a server that has read nothing claims %+v and %+v", got.Counts, got.Health)
		}
		time.AfterFunc(time.Second, func() { o.Run("second admin", a.Run) })
		if got := look[client.WebhookEndpointList](o, "/webhook-endpoints").Items[0]; got.Counts == nil || got.Health == nil {
			t.Errorf("the list has not waited for the first reading: %+v", got)
		}
	})
}
