package notify

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/santhosh-tekuri/jsonschema/v6"

	"jetmesh/webhook"
)

// The fields and limits that each service documents, as far as alerts use them.
var documented = map[string]string{
	FormatSlack: `{"required":["text","blocks"], "properties":{"blocks":{"maxItems":50, "items":{"required":["type"], "oneOf":[
		{"required":["text"], "properties":{"type":{"const":"header"}, "text":{"properties":{"type":{"const":"plain_text"}, "text":{"minLength":1,"maxLength":150}}}}},
		{"required":["text"], "properties":{"type":{"const":"section"}, "text":{"properties":{"type":{"const":"mrkdwn"},
			"text":{"minLength":1,"maxLength":3000,"not":{"pattern":"<[!@/]"}}}}}},
		{"required":["elements"], "properties":{"type":{"const":"context"}, "elements":{"minItems":1,"maxItems":10}}}]}}}}`,
	FormatTeams: `{"required":["type","attachments"], "properties":{"type":{"const":"message"}, "attachments":{"minItems":1, "items":{
		"required":["contentType","content"], "properties":{"contentType":{"const":"application/vnd.microsoft.card.adaptive"}, "content":{
			"required":["type","version","body"], "properties":{"type":{"const":"AdaptiveCard"}, "body":{"minItems":1, "items":{"oneOf":[
				{"required":["inlines"], "properties":{"type":{"const":"RichTextBlock"}, "inlines":{"items":{"required":["type","text"]}}}},
				{"required":["actions"], "properties":{"type":{"const":"ActionSet"},
					"actions":{"items":{"required":["url"], "properties":{"type":{"const":"Action.OpenUrl"}, "url":{"pattern":"^https://"}}}}}}]}}}}}}}}}`,
	FormatPagerDuty: `{"required":["routing_key","event_action","dedup_key"],
		"properties":{"routing_key":{"minLength":32,"maxLength":32}, "event_action":{"enum":["trigger","resolve"]}, "dedup_key":{"const":"incident-1"},
			"links":{"items":{"required":["href"], "properties":{"href":{"pattern":"^https://"}}}},
			"payload":{"required":["summary","source","severity"], "properties":{"summary":{"maxLength":1024}, "severity":{"enum":["critical","error","warning","info"]}}}},
		"if":{"properties":{"event_action":{"const":"trigger"}}}, "then":{"required":["payload"]}}`,
	FormatText:  `{"required":["text"], "maxProperties":1, "properties":{"text":{"not":{"pattern":"<!"}}}}`,
	FormatAlert: `{"required":["id","incident","state","title","count","since"]}`,
}

func validate(schema string, body []byte) error {
	doc, err := jsonschema.UnmarshalJSON(strings.NewReader(schema))
	if err != nil {
		return err
	}
	c := jsonschema.NewCompiler()
	if err := c.AddResource("mem:///schema", doc); err != nil {
		return err
	}
	value, err := jsonschema.UnmarshalJSON(bytes.NewReader(body))
	if err != nil {
		return err
	}
	return c.MustCompile("mem:///schema").Validate(value)
}

func TestReceiversGetTheirDocumentedFormats(t *testing.T) {
	t.Parallel()
	const secret = "0123456789abcdef0123456789abcdef"
	bodies := make(chan []byte, 1)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		bodies <- body
		err := webhook.Verifier{Secrets: []string{secret}}.VerifyMessage(r.Method, r.RequestURI, r.Header.Get, body)
		if signed := r.URL.Path == "/alert" || r.URL.Path == "/json"; signed != (err == nil) || r.Header.Get("Content-Type") != "application/json" {
			w.WriteHeader(http.StatusUnauthorized)
		} else if r.URL.Path == "/throttled" {
			fmt.Fprint(w, "Microsoft Teams endpoint returned HTTP error 429")
		}
	}))
	defer server.Close()
	send := func(format, path string, m message) ([]byte, error) {
		to := Receiver{Kind: KindWebhook, Format: format, Target: server.URL + "/" + path + "?a=b"}
		if format == FormatAlert || format == FormatJSON || format == FormatPagerDuty {
			to.Secret = secret
		}
		err := webhookSink{server.Client()}.send(t.Context(), &to, m)
		select {
		case body := <-bodies:
			return body, err
		default:
			return nil, err
		}
	}
	alert := func(state, name, failure, link string) *Alert {
		p := failedEventsProblem(name, "t", "f", 3, time.Now())
		p.Sample = sampleOf("order", "1", failure)
		p.Link = link
		a := &Alert{ID: "alert-1", Incident: "incident-1", State: state, Source: p.Source, Count: 21}
		a.describe(name, slices.Repeat([]*problem{&p}, 7), nil)
		return a
	}
	usual := alert(AlertBegan, "mail", "refused", "https://mesh.example.com/failures")
	odd := alert(AlertWorse, strings.Repeat("n", 300), "<!channel>\xff\n"+strings.Repeat("&", 9000), "/failures")
	over := alert(AlertOver, "mail", "", "")
	for format, schema := range documented {
		for a, parts := range map[*Alert][]string{usual: {"21 events exhausted in mail", "order 1: refused", "https://mesh.example.com/failures"}, odd: {"Worse"}, over: {"esolve"}} {
			body, err := send(format, format, message{Alert: a})
			if err == nil {
				err = validate(schema, body)
			}
			if err != nil || len(body) > 28_000 || slices.ContainsFunc(parts, func(p string) bool { return !bytes.Contains(body, []byte(p)) }) {
				t.Errorf("%s, %s: got error %v and body\n%s\nwant at most 28,000 bytes that contain %q", format, a.State, err, body, parts)
			}
		}
	}
	if _, err := send(FormatJSON, "json", message{Notification: &Notification{ID: "n1"}}); err != nil {
		t.Errorf("a signed notification: %v", err)
	}
	if _, err := send(FormatTeams, "throttled", message{Alert: usual}); err == nil {
		t.Error("a message that Teams throttled counts as sent")
	}
}
