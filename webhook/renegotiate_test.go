//go:build full

package webhook_test

import (
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"net/http/httptest"
	"os"
	"os/exec"
	"testing"

	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/tooltest"
	"jetmesh/mesh"
	"jetmesh/webhook"
)

// The receiver runs in Node, since Go's server cannot renegotiate.
func TestClientCertificateIsShownInARenegotiation(t *testing.T) {
	t.Parallel()
	tooltest.Need(t, "Node", "node", "--version")
	s := httptest.NewTLSServer(nil) // for its certificate
	s.Close()
	der, err := x509.MarshalPKCS8PrivateKey(s.TLS.Certificates[0].PrivateKey)
	if err != nil {
		t.Fatal(err)
	}
	cert := string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.Certificate().Raw}))
	key := string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}))
	for _, protocol := range []string{"http/1.1", "h2"} {
		t.Run(protocol, func(t *testing.T) {
			node := exec.CommandContext(t.Context(), "node", "testdata/renegotiate.mjs", protocol)
			node.Env = append(os.Environ(), "CERT="+cert, "KEY="+key)
			out, err := node.StdoutPipe()
			if err == nil {
				err = node.Start()
			}
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = node.Wait() })
			var port int
			if _, err := fmt.Fscan(out, &port); err != nil {
				t.Fatal(err)
			}
			e := endpoint(fmt.Sprintf("https://127.0.0.1:%d", port))
			e.TLS = &webhook.TLS{CA: cert, Certificate: cert, Key: key}
			sender := newSender(t, webhook.TapConfig{Endpoint: e})
			defer sender.Close()
			for range 2 { // the second renegotiates the same connection again
				if err := sender.Handle(t.Context(), mesh.Delivery[[]byte]{Event: meshtest.Event("webhook")}); err != nil {
					t.Error(err)
				}
			}
		})
	}
}
