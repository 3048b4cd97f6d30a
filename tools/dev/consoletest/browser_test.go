//go:build full

package consoletest

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/cdproto/network"
	"github.com/chromedp/cdproto/page"
	"github.com/chromedp/cdproto/runtime"
	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/tooltest"
)

// browser is one chromium for all tests of the package.
var browser chromium

type chromium struct {
	once sync.Once
	ctx  context.Context
	err  error
	stop func()
}

func (c *chromium) start() (context.Context, error) {
	c.once.Do(func() {
		options := append(chromedp.DefaultExecAllocatorOptions[:], chromedp.StartTimeout(meshtest.Patience), chromedp.Flag("disable-quic", true), chromedp.Flag("disable-component-update", true))
		if os.Geteuid() == 0 { // chromium refuses to start as root otherwise
			options = append(options, chromedp.NoSandbox)
		}
		if path := os.Getenv("JETMESH_TEST_CHROMIUM"); path != "" {
			options = append(options, chromedp.ExecPath(path))
		} else if path, err := exec.LookPath("chromium-headless-shell"); err == nil { // it draws no window around each tab
			options = append(options, chromedp.ExecPath(path))
		}
		allocated, stop := chromedp.NewExecAllocator(context.Background(), options...)
		c.ctx, _ = chromedp.NewContext(allocated)
		c.stop = func() {
			_ = chromedp.Cancel(c.ctx)
			stop()
		}
		c.err = chromedp.Do(c.ctx)
	})
	return c.ctx, c.err
}

func (c *chromium) close() {
	if c.stop != nil {
		c.stop()
	}
}

// A tab is a person's. When its test ends, no script may have failed, and no request may have left the server.
type tab struct {
	t    *testing.T
	ctx  context.Context
	base string

	provider atomic.Pointer[string] // the login provider's address, which requests may go to as well

	mu     sync.Mutex
	faults []string
}

type screen struct {
	width, height int64
	dark          bool
}

var (
	desk  = screen{width: 1440, height: 1000}
	phone = screen{width: 390, height: 844}
)

// readAxe returns the script that checks a page's accessibility.
func readAxe(t *testing.T) []byte {
	t.Helper()
	tooltest.Install(t, "console.sh", "-packages")
	script, err := os.ReadFile(consoleDir + "/node_modules/axe-core/axe.min.js")
	if err != nil {
		tooltest.Missing(t, "axe-core", err)
	}
	return script
}

func newTab(t *testing.T, base string, s screen) *tab {
	t.Helper()
	tooltest.Install(t, "chromium.sh")
	whole, err := browser.start()
	if errors.Is(err, exec.ErrNotFound) {
		tooltest.Missing(t, "Chromium", err)
	}
	if err != nil {
		t.Fatalf("chromium: %v", err)
	}
	b := &tab{t: t, base: base}
	ctx, cancel := chromedp.NewContext(whole, chromedp.WithNewBrowserContext(), chromedp.WithListener(b.listen))
	b.ctx = ctx
	if err := chromedp.Do(ctx); err != nil { // without a deadline, which would end the tab
		t.Fatalf("chromium: %v", err)
	}
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("the page said:\n%s", b.text())
		}
		cancel()
		b.mu.Lock()
		defer b.mu.Unlock()
		for _, fault := range b.faults {
			t.Error(fault)
		}
	})
	scheme := "light"
	if s.dark {
		scheme = "dark"
	}
	options := []chromedp.EmulateViewportOption{}
	if s.width < 500 {
		options = append(options, chromedp.EmulateMobile, chromedp.EmulateTouch)
	}
	b.run(chromedp.EmulateViewport(s.width, s.height, options...))
	call(b, network.Enable, network.EnableParams{})
	// As where the console is served by plain HTTP under a name: browsers keep these from it.
	call(b, page.AddScriptToEvaluateOnNewDocument, page.AddScriptToEvaluateOnNewDocumentParams{Source: `delete Crypto.prototype.randomUUID; delete Navigator.prototype.clipboard`})
	call(b, emulation.SetEmulatedMedia, emulation.SetEmulatedMediaParams{Features: []*emulation.MediaFeature{{Name: "prefers-color-scheme", Value: scheme}}})
	return b
}

func (b *tab) listen(event any) {
	fault := ""
	switch e := event.(type) {
	case *runtime.EventExceptionThrown:
		fault = "a script failed: " + e.ExceptionDetails.Exception.Description
	case *runtime.EventConsoleAPICalled:
		if e.Type == runtime.ConsoleAPICalledTypeError {
			fault = fmt.Sprintf("a script complained: %s", e.Args[0].Value)
		}
	case *network.EventRequestWillBeSent:
		if provider := b.provider.Load(); provider != nil && strings.HasPrefix(e.Request.URL, *provider+"/") {
			return
		}
		if url := e.Request.URL; !strings.HasPrefix(url, b.base+"/") && !strings.HasPrefix(url, "data:") && url != "about:blank" {
			fault = "a request left the server: " + url
		}
	}
	if fault != "" {
		b.mu.Lock()
		b.faults = append(b.faults, fault)
		b.mu.Unlock()
	}
}

// call runs a command of the browser's protocol.
func call[P, R any](b *tab, command cdp.Command[P, R], params P) {
	b.t.Helper()
	ctx, cancel := context.WithTimeout(b.ctx, meshtest.Patience)
	defer cancel()
	if _, err := chromedp.Call(ctx, command, params); err != nil {
		b.t.Fatalf("the browser: %s: %v", command.Method, err)
	}
}

func (b *tab) run(actions ...chromedp.Action[chromedp.Void]) {
	b.t.Helper()
	ctx, cancel := context.WithTimeout(b.ctx, meshtest.Patience)
	defer cancel()
	if err := chromedp.Do(ctx, actions...); err != nil {
		b.t.Fatalf("the browser: %v", err)
	}
}

func (b *tab) open(path string) {
	b.t.Helper()
	b.run(chromedp.Navigate(b.base + path))
}

// documentIsGone matches the errors of a script whose document was replaced, because a click led to another one.
var documentIsGone = regexp.MustCompile(`target navigated|context was destroyed|Cannot find (default execution )?context`)

// eval runs a script in the page and returns its value.
func eval[T any](b *tab, script string, args ...any) (value T) {
	b.t.Helper()
	for i, arg := range args {
		data, err := json.Marshal(arg)
		if err != nil {
			b.t.Fatal(err)
		}
		args[i] = string(data)
	}
	ctx, cancel := context.WithTimeout(b.ctx, meshtest.Patience)
	defer cancel()
	if len(args) > 0 {
		script = fmt.Sprintf(script, args...)
	}
	value, err := chromedp.Run(ctx, chromedp.Evaluate[T](script, chromedp.EvalAwaitPromise))
	for err != nil && documentIsGone.MatchString(err.Error()) && ctx.Err() == nil {
		value, err = chromedp.Run(ctx, chromedp.Evaluate[T](script, chromedp.EvalAwaitPromise))
	}
	if err != nil {
		b.t.Fatalf("the browser: %v", err)
	}
	return value
}

// await waits for a condition, unless a script has failed.
func (b *tab) await(what string, holds func() bool) {
	b.t.Helper()
	meshtest.Await(b.t, what, func() bool {
		b.mu.Lock()
		failed := len(b.faults) > 0
		b.mu.Unlock()
		if failed {
			b.t.FailNow() // the cleanup says why
		}
		return holds()
	})
}

func (b *tab) text() string {
	ctx, cancel := context.WithTimeout(b.ctx, meshtest.Patience)
	defer cancel()
	text, err := chromedp.Run(ctx, chromedp.Evaluate[string](`document.body.innerText`))
	if err != nil {
		return err.Error()
	}
	return text
}

// sees waits for a text on the page. Blanks count once.
func (b *tab) sees(text string) {
	b.t.Helper()
	b.await(fmt.Sprintf("%q on the page", text), func() bool {
		return strings.Contains(strings.Join(strings.Fields(b.text()), " "), text)
	})
}

func (b *tab) gone(text string) {
	b.t.Helper()
	b.await(fmt.Sprintf("%q to leave the page", text), func() bool {
		return !strings.Contains(strings.Join(strings.Fields(b.text()), " "), text)
	})
}

// where finds what a person would press: it has this text or label, can be seen, and nothing lies over it.
const where = `(() => {
  const wanted = %s, said = (e) => [e.innerText, e.getAttribute('aria-label'), e.title].map((s) => (s || '').replace(/\s+/g, ' ').trim())
  const all = [...(document.querySelector('dialog[open]') || document).querySelectorAll('a, button, summary, label, input, [role=option]')]
  const e = all.find((e) => said(e).includes(wanted) && e.checkVisibility()) || all.find((e) => said(e).some((s) => s.startsWith(wanted)) && e.checkVisibility())
  if (!e || e.disabled || e.ariaDisabled === 'true') return null
  e.scrollIntoView({ block: 'center' })
  const r = e.getClientRects()[0], x = r.x + r.width / 2, y = r.y + r.height / 2, top = document.elementFromPoint(x, y)
  return top && (e.contains(top) || top.contains(e)) ? [x, y] : null
})()`

// confirm presses a button of the dialog that opens.
func (b *tab) confirm(text string) {
	b.t.Helper()
	b.await("a dialog", func() bool { return eval[bool](b, `!!document.querySelector('dialog[open]')?.checkVisibility()`) })
	b.press(text)
}

// listen notes whether the next click meets what was wanted, and cancels a click that meets something else: it might open another
// dialog. In another document, to which the click may lead, nothing is noted.
//
// It returns false if an earlier click has meanwhile arrived. Listening again would forget that click, or block the next document.
const listen = `(() => {
  if (%s && window.met !== false) return false
  const said = (e) => [e.innerText, e.getAttribute('aria-label'), e.title].map((s) => (s || '').replace(/\s+/g, ' ').trim())
  window.met = false
  removeEventListener('click', window.listener, true)
  addEventListener('click', window.listener = (click) => {
    const e = click.target.closest('a, button, summary, label, input, [role=option]')
    window.met = !!e && e.ariaDisabled !== 'true' && said(e).some((s) => s.startsWith(%s))
    if (!window.met) { click.preventDefault(); click.stopImmediatePropagation() }
  }, { capture: true, once: true })
  return true
})()`

// press clicks a link, a button or a label by what it says, as a person does: once more if it has moved away under the pointer.
func (b *tab) press(text string) {
	b.t.Helper()
	var at, before []float64
	clicked := false
	met := func() bool { return clicked && eval[bool](b, `window.met !== false`) }
	b.await(fmt.Sprintf("%q to press", text), func() bool {
		if met() { // a busy page gets the click late
			return true
		}
		before = at
		at = eval[[]float64](b, where, text)
		if at == nil || !slices.Equal(at, before) {
			return false
		}
		if !eval[bool](b, listen, clicked, text) {
			return true
		}
		b.run(chromedp.MouseClickXY(at[0], at[1]))
		clicked = true
		return met()
	})
}

// tabTo moves the focus with the Tab key to what says this.
func (b *tab) tabTo(text string) {
	b.t.Helper()
	for range 200 {
		b.keys(kb.Tab)
		if eval[bool](b, `(() => { const e = document.activeElement; return [e.innerText, e.getAttribute('aria-label')].some((s) => (s || '').replace(/\s+/g, ' ').trim() === %s) })()`, text) {
			return
		}
	}
	b.t.Fatalf("the Tab key does not lead to %q", text)
}

// keys types into whatever has the focus.
func (b *tab) keys(text string) {
	b.t.Helper()
	b.run(chromedp.KeyEvent(text))
}

// openPalette presses "/" until the palette's field has the focus; the page may not listen for keys yet. The key is
// synthetic, because chromedp sends a key's character apart from its keydown, and it could land in the field.
func (b *tab) openPalette() {
	b.t.Helper()
	b.await("the palette", func() bool {
		return eval[bool](b, `!!document.activeElement?.matches('dialog.palette[open] input') ||
			(document.body.dispatchEvent(new KeyboardEvent('keydown', { key: '/', bubbles: true })), false)`)
	})
}

func (b *tab) address() string {
	b.t.Helper()
	return strings.TrimPrefix(eval[string](b, `location.href`), b.base)
}
