package main

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"math"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"

	"jetmesh/internal/devserver/freeport"
)

type picture struct {
	name, path    string
	width, height int64
	dark          bool
}

var pictures = []picture{
	{name: "tree", path: "/find?id=REQUEST", width: 1440, height: 880},
	{name: "overview", path: "/", width: 1440, height: 1000},
	{name: "failures", path: "/failures", width: 1440, height: 900},
	{name: "event-dark", path: "/events/EVENT", width: 1440, height: 1000, dark: true},
	{name: "map", path: "/map", width: 1440, height: 1000},
	{name: "phone", path: "/", width: 390, height: 844},
}

func main() {
	if len(os.Args) != 3 {
		log.Fatal("usage: pictures JETMESH FOLDER")
	}
	if err := take(os.Args[1], os.Args[2]); err != nil {
		log.Fatal(err)
	}
}

func take(jetmesh, folder string) error {
	data, err := os.MkdirTemp("", "jetmesh-pictures-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(data)
	ctx, stop := context.WithTimeout(context.Background(), 10*time.Minute)
	defer stop()
	natsPort := strconv.Itoa(freeport.Take()) // 0 would mean the default port
	demo := exec.CommandContext(ctx, jetmesh, "dev", "--demo", "--data", data, "--nats-port", natsPort, "--admin-listen", "127.0.0.1:0")
	demo.Env = append(os.Environ(), "XDG_STATE_HOME="+data) // the user's commands must not find this dev
	demo.Cancel = func() error { return demo.Process.Signal(os.Interrupt) }
	said, err := demo.StdoutPipe()
	if err != nil {
		return err
	}
	if err := demo.Start(); err != nil {
		return err
	}
	defer func() {
		stop()
		_ = demo.Wait() // the demo exits because of the interrupt
	}()
	console := ""
	lines := bufio.NewScanner(said)
	for address := regexp.MustCompile(`The console is at (http://\S+),`); console == "" && lines.Scan(); {
		if found := address.FindStringSubmatch(lines.Text()); found != nil {
			console = found[1]
		}
	}
	go func() {
		for lines.Scan() { // drain the output, so that the demo does not block
		}
	}()
	if console == "" {
		return fmt.Errorf("%s dev --demo named no console", jetmesh)
	}
	event, err := awaitExhaustedEvent(ctx, console)
	if err != nil {
		return err
	}
	request, err := handledRequest(console)
	if err != nil {
		return err
	}

	options := append(chromedp.DefaultExecAllocatorOptions[:], chromedp.Flag("disable-quic", true), chromedp.Flag("disable-component-update", true))
	if os.Geteuid() == 0 { // chromium refuses to start as root otherwise
		options = append(options, chromedp.NoSandbox)
	}
	browser, closeBrowser := chromedp.NewExecAllocator(ctx, options...)
	defer closeBrowser()
	tab, closeTab := chromedp.NewContext(browser)
	defer closeTab()
	for _, p := range pictures {
		p.path = strings.NewReplacer("EVENT", event, "REQUEST", request).Replace(p.path)
		image, err := p.take(tab, console)
		if err != nil {
			return fmt.Errorf("%s: %w", p.name, err)
		}
		if err := os.WriteFile(filepath.Join(folder, p.name+".png"), image, 0o644); err != nil {
			return err
		}
	}
	return nil
}

// awaitExhaustedEvent waits until the demo has failures and a few minutes of rates to show. It returns the id of an
// exhausted event.
func awaitExhaustedEvent(ctx context.Context, console string) (id string, err error) {
	for {
		var events struct{ Items []struct{ ID string } }
		var rates struct{ Items []struct{} }
		if get(console, "events?exhausted=true&consumer=mail", &events) == nil && get(console, "rates", &rates) == nil && len(events.Items) >= 12 && len(rates.Items) >= 3 {
			return events.Items[len(events.Items)-1].ID, nil
		}
		select {
		case <-ctx.Done():
			return "", ctx.Err()
		case <-time.After(time.Second):
		}
	}
}

// handledRequest returns the trace id of the order with the smallest tree among those that have passed all three outboxes
// without a failure.
func handledRequest(console string) (traceID string, err error) {
	var events struct{ Items []struct{ TraceID string } }
	if err := get(console, "events?outbox=logistics&consumer=postage&status=dispatched", &events); err != nil {
		return "", err
	}
	least := math.MaxInt
	for _, e := range events.Items {
		var tree struct{ Nodes []struct{ State string } }
		if err := get(console, "trace/"+e.TraceID+"/tree?outbox=*", &tree); err != nil {
			return "", err
		}
		if n := len(tree.Nodes); n > 0 && n < least && tree.Nodes[0].State == "handled" {
			traceID = e.TraceID
			least = n
		}
	}
	if traceID == "" {
		return "", errors.New("the demo has handled no order without a failure")
	}
	return traceID, nil
}

func get(console, path string, to any) error {
	r, err := http.Get(console + "/api/v1/admin/outbox/" + path)
	if err != nil {
		return err
	}
	defer r.Body.Close()
	return json.NewDecoder(r.Body).Decode(to)
}

func (p picture) take(tab context.Context, console string) ([]byte, error) {
	scheme := "light"
	if p.dark {
		scheme = "dark"
	}
	media := emulation.SetEmulatedMediaParams{Features: []*emulation.MediaFeature{{Name: "prefers-color-scheme", Value: scheme}}}
	if _, err := chromedp.Call(tab, emulation.SetEmulatedMedia, media); err != nil {
		return nil, err
	}
	options := []chromedp.EmulateViewportOption{}
	if p.width < 500 {
		options = append(options, chromedp.EmulateMobile)
	}
	err := chromedp.Do(tab, chromedp.EmulateViewport(p.width, p.height, options...), chromedp.Navigate(console+p.path), chromedp.WaitVisible(chromedp.CSS("h1")),
		chromedp.WaitNotPresent(chromedp.CSS("[aria-busy]")), chromedp.Sleep(3*time.Second)) // give the charts time to load their data
	if err != nil {
		return nil, err
	}
	return chromedp.Run(tab, chromedp.CaptureScreenshot())
}
