package cli

import (
	"context"
	"net/http"
	"testing"

	"jetmesh/admin/api"
	"jetmesh/internal/testkit/meshtest"
)

func TestClientOfRelease01ListsEvents(t *testing.T) {
	t.Parallel()
	o := operated(t)
	id := o.Write(meshtest.Event("mail"))[0].Row.ID
	token := o.token("*")
	c, err := api.NewClientWithResponses(o.url, api.WithRequestEditorFn(api.LeaveOutEmpty), api.WithRequestEditorFn(func(_ context.Context, r *http.Request) error {
		r.Header.Set("Authorization", "Bearer "+token)
		return nil
	}))
	if err != nil {
		t.Fatal(err)
	}
	answer, err := c.ListEventsWithResponse(t.Context(), &api.ListEventsParams{Consumer: "mail"})
	if err != nil {
		t.Fatal(err)
	}
	if page := answer.JSON200; page == nil || len(page.Items) != 1 || page.Items[0].Id != id {
		t.Errorf("got %s, want the event %s", answer.Body, id)
	}
}
