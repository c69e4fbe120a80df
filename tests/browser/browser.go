// Package browser tests the console in a headless Chromium, against real nodes on the network of
// package lab.
//
// Page drives the browser through the DevTools protocol on a pair of pipes. With -shots=DIR the tests
// write screenshots to DIR.
package browser

import (
	"bufio"
	"cmp"
	"encoding/json"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"
)

// patience limits the wait for an answer of the browser on a busy machine.
const patience = 2 * time.Minute

// Params are the parameters of a method of the protocol.
type Params map[string]any

// Page is the tab of a browser. It belongs to one goroutine. An uncaught exception or an alert of the
// page fails the test.
type Page struct {
	// Requests has the method and address of each request of the page so far.
	Requests []string

	t        testing.TB
	to, from *os.File
	in       *bufio.Reader
	session  string
	lastID   int
	dialogs  []Dialog // that AwaitDialog has not returned yet
}

// Start starts chromium from PATH, or the program in the variable CHROMIUM. It ends with the test.
func Start(t testing.TB) *Page {
	t.Helper()
	p := &Page{t: t}
	profile, err := os.MkdirTemp("", "kvstore-browser-")
	p.check(err)
	t.Cleanup(func() { os.RemoveAll(profile) })
	args := strings.Fields(`--headless --disable-gpu --disable-quic --no-first-run --disable-background-networking
		--disable-component-update --disable-sync --disable-dev-shm-usage --hide-scrollbars --no-proxy-server --remote-debugging-pipe`)
	if os.Geteuid() == 0 {
		args = append(args, "--no-sandbox") // Chromium has no sandbox for root
	}
	commands, to, err := os.Pipe()
	p.check(err)
	from, answers, err := os.Pipe()
	p.check(err)
	cmd := exec.Command(cmp.Or(os.Getenv("CHROMIUM"), "chromium"), append(args, "--user-data-dir="+profile, "about:blank")...)
	cmd.ExtraFiles, cmd.SysProcAttr = []*os.File{commands, answers}, &syscall.SysProcAttr{Setpgid: true}
	p.check(cmd.Start())
	commands.Close()
	answers.Close()
	p.to, p.from, p.in = to, from, bufio.NewReader(from)
	t.Cleanup(func() {
		_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) // with its children; it may have ended
		_ = cmd.Wait()
		to.Close()
		from.Close()
	})
	var tab struct{ TargetID, SessionID string }
	p.Call("Target.createTarget", Params{"url": "about:blank"}, &tab)
	p.Call("Target.attachToTarget", Params{"targetId": tab.TargetID, "flatten": true}, &tab)
	p.session = tab.SessionID
	for _, domain := range []string{"Page", "Runtime", "Network"} {
		p.Call(domain+".enable", Params{}, nil)
	}
	return p
}

func (p *Page) check(err error) {
	p.t.Helper()
	if err != nil {
		p.t.Fatalf("drive Chromium, which tests/install installs: %v", err)
	}
}

// message is an answer or an event.
type message struct {
	ID                    int
	Method                string
	Params, Result, Error json.RawMessage
}

// Call calls a method of the protocol, and decodes its result unless result is nil.
func (p *Page) Call(method string, params Params, result any) {
	p.t.Helper()
	id := p.send(method, params)
	p.check(p.from.SetReadDeadline(time.Now().Add(patience)))
	m := p.receive()
	for m.ID != id {
		m = p.receive()
	}
	if m.Error != nil {
		p.t.Fatalf("%s: %s", method, m.Error)
	}
	if result != nil {
		p.check(json.Unmarshal(m.Result, result))
	}
}

// send calls a method without waiting for its answer, and returns the ID of that.
func (p *Page) send(method string, params Params) (id int) {
	p.t.Helper()
	p.lastID++
	call := Params{"id": p.lastID, "method": method, "params": params}
	if p.session != "" {
		call["sessionId"] = p.session
	}
	text, err := json.Marshal(call)
	p.check(err)
	_, err = p.to.Write(append(text, 0))
	p.check(err)
	return p.lastID
}

func (p *Page) receive() (m message) {
	p.t.Helper()
	text, err := p.in.ReadBytes(0)
	p.check(err)
	p.check(json.Unmarshal(text[:len(text)-1], &m))
	switch m.Method {
	case "Runtime.exceptionThrown", "Page.javascriptDialogOpening":
		p.t.Fatalf("%s: %s", m.Method, m.Params)
	case "Fetch.requestPaused", "Fetch.authRequired":
		p.intercept(m)
	case "Network.loadingFailed":
		p.t.Logf("%s: %s", m.Method, m.Params)
	case "Network.requestWillBeSent":
		var sent struct{ Request struct{ Method, URL string } }
		p.check(json.Unmarshal(m.Params, &sent))
		p.Requests = append(p.Requests, sent.Request.Method+" "+sent.Request.URL)
	}
	return m
}

// Open loads an address, and forgets the earlier requests.
func (p *Page) Open(address string) {
	p.t.Helper()
	p.Call("Page.navigate", Params{"url": address}, nil)
	p.Eval("0") // the events of the old page come before this answer
	p.Requests = nil
}

// Eval returns the value of an expression, or of its promise, as text.
func (p *Page) Eval(expression string) string {
	p.t.Helper()
	var out struct {
		Result           struct{ Value any }
		ExceptionDetails json.RawMessage
	}
	p.Call("Runtime.evaluate", Params{"expression": "Promise.resolve(" + expression + ").then(String)", "awaitPromise": true}, &out)
	if out.ExceptionDetails != nil {
		p.t.Fatalf("%s: %s", expression, out.ExceptionDetails)
	}
	text, _ := out.Result.Value.(string)
	return text
}

// Text returns the text of all elements that match a selector, one a line.
func (p *Page) Text(selector string) string {
	p.t.Helper()
	return p.Eval("[...document.querySelectorAll(`" + selector + "`)].map(e => e.textContent).join('\\n')")
}

// Await waits until Text contains want.
func (p *Page) Await(selector, want string) {
	p.t.Helper()
	for deadline := time.Now().Add(patience); !strings.Contains(p.Text(selector), want); time.Sleep(50 * time.Millisecond) {
		if time.Now().After(deadline) {
			p.t.Fatalf("%s does not show %q; the page shows:\n%s", selector, want, p.Eval("document.body.innerText"))
		}
	}
}

// Press presses keys: characters, Tab, Enter, Escape or ArrowDown.
func (p *Page) Press(keys ...string) {
	p.t.Helper()
	for _, key := range keys {
		code, text := map[string]int{"Tab": 9, "Enter": 13, "Escape": 27, "ArrowDown": 40}[key], key
		if code != 0 {
			text = map[string]string{"Enter": "\r"}[key]
		}
		p.Call("Input.dispatchKeyEvent", Params{"type": "keyDown", "key": key, "text": text, "windowsVirtualKeyCode": code}, nil)
		p.Call("Input.dispatchKeyEvent", Params{"type": "keyUp", "key": key, "windowsVirtualKeyCode": code}, nil)
	}
}

// Screen sets the width of the screen, and the colour scheme: light or dark.
func (p *Page) Screen(width int, scheme string) {
	p.t.Helper()
	p.Call("Emulation.setDeviceMetricsOverride", Params{"width": width, "height": 900, "deviceScaleFactor": 1, "mobile": width < 600}, nil)
	p.Call("Emulation.setEmulatedMedia", Params{"features": []Params{
		{"name": "prefers-color-scheme", "value": scheme}, {"name": "prefers-reduced-motion", "value": "reduce"}}}, nil)
}

// Screenshot writes the whole page to a PNG file.
func (p *Page) Screenshot(file string) {
	p.t.Helper()
	var shot struct{ Data []byte }
	p.Call("Page.captureScreenshot", Params{"captureBeyondViewport": true}, &shot)
	p.check(os.WriteFile(file, shot.Data, 0o644))
}
