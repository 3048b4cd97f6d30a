package promtest

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"jetmesh/internal/devserver/child"
	"jetmesh/internal/devserver/freeport"
)

// A Server is a Prometheus process that a test started.
type Server struct {
	tb  testing.TB
	url string
}

// Start runs a Prometheus with a configuration until the test ends. root is the module's folder.
func Start(tb testing.TB, root, config string) *Server {
	tb.Helper()
	dir := tb.TempDir()
	file := filepath.Join(dir, "prometheus.yaml")
	if err := os.WriteFile(file, []byte(config), 0o600); err != nil {
		tb.Fatal(err)
	}
	address := fmt.Sprintf("127.0.0.1:%d", freeport.Take())
	cmd := exec.Command(Program(tb, root, "prometheus"), "--config.file="+file, "--storage.tsdb.path="+filepath.Join(dir, "data"),
		"--web.listen-address="+address, "--log.level=warn")
	log, err := os.Create(filepath.Join(dir, "log"))
	if err != nil {
		tb.Fatal(err)
	}
	cmd.Stdout = log
	cmd.Stderr = log
	cmd.SysProcAttr = child.Attributes(syscall.SIGKILL)
	ended := make(chan error, 1)
	if err := child.Start(cmd, func() { ended <- cmd.Wait() }); err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() {
		_ = cmd.Process.Signal(syscall.SIGTERM) // fails if it has already exited
		select {
		case <-ended:
		case <-time.After(waitTimeout):
			_ = cmd.Process.Kill()
			<-ended
		}
		log.Close()
		if said, _ := os.ReadFile(log.Name()); tb.Failed() {
			tb.Logf("Prometheus: %s", said)
		}
	})
	s := &Server{tb, "http://" + address}
	for deadline := time.Now().Add(waitTimeout); ; time.Sleep(50 * time.Millisecond) {
		if r, err := http.Get(s.url + "/-/ready"); err == nil {
			r.Body.Close()
			if r.StatusCode == http.StatusOK {
				return s
			}
		}
		select {
		case err := <-ended:
			ended <- err
			tb.Fatalf("Prometheus ended: %v", err)
		default:
		}
		if time.Now().After(deadline) {
			tb.Fatal("Prometheus does not get ready")
		}
	}
}

// An Alert is a firing or pending Prometheus alert.
type Alert struct {
	Labels, Annotations map[string]string
	State               string
}

// Alerts lists the firing and pending alerts.
func (s *Server) Alerts() []Alert {
	s.tb.Helper()
	var data struct{ Alerts []Alert }
	s.get("/api/v1/alerts", &data)
	return data.Alerts
}

// Query returns how many series a query finds now.
func (s *Server) Query(query string) int {
	s.tb.Helper()
	var data struct{ Result []json.RawMessage }
	s.get("/api/v1/query?query="+url.QueryEscape(query), &data)
	return len(data.Result)
}

func (s *Server) get(path string, data any) {
	s.tb.Helper()
	r, err := http.Get(s.url + path)
	if err != nil {
		s.tb.Fatal(err)
	}
	defer r.Body.Close()
	answer := struct {
		Status, Error string
		Data          any
	}{Data: data}
	if err := json.NewDecoder(r.Body).Decode(&answer); err != nil || answer.Status != "success" {
		s.tb.Fatalf("%s: %s %s (%v)", path, answer.Status, answer.Error, err)
	}
}
