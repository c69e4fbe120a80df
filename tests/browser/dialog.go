package browser

import (
	"encoding/json"
	"time"
)

// Dialog is the browser's own prompt for a name and a password. Its request waits until the test answers.
type Dialog struct {
	RequestID string
	// ResourceType is "Document" if the tab loads a page, and "Fetch" or "XHR" for the request of a script.
	ResourceType string
}

// HoldDialogs makes the browser hand its login dialogs to AwaitDialog. From then on, requests proceed only while a
// method of the Page runs.
func (p *Page) HoldDialogs() {
	p.t.Helper()
	p.Call("Fetch.enable", Params{"handleAuthRequests": true}, nil)
}

// intercept keeps a dialog, and lets any other request go on.
func (p *Page) intercept(m message) {
	p.t.Helper()
	var d Dialog
	p.check(json.Unmarshal(m.Params, &d))
	if m.Method == "Fetch.authRequired" {
		p.dialogs = append(p.dialogs, d)
	} else {
		p.send("Fetch.continueRequest", Params{"requestId": d.RequestID})
	}
}

// Visit is Open for an address that opens a dialog. It does not wait for the page.
func (p *Page) Visit(address string) {
	p.t.Helper()
	p.send("Page.navigate", Params{"url": address})
}

// AwaitDialog returns the next dialog.
func (p *Page) AwaitDialog() Dialog {
	p.t.Helper()
	p.check(p.from.SetReadDeadline(time.Now().Add(patience)))
	for len(p.dialogs) == 0 {
		p.receive()
	}
	d := p.dialogs[0]
	p.dialogs = p.dialogs[1:]
	return d
}

// LogIn answers a dialog.
func (p *Page) LogIn(d Dialog, name, password string) {
	p.t.Helper()
	p.answer(d, Params{"response": "ProvideCredentials", "username": name, "password": password})
}

// Cancel closes a dialog without an answer.
func (p *Page) Cancel(d Dialog) {
	p.t.Helper()
	p.answer(d, Params{"response": "CancelAuth"})
}

// answer returns when the tab has loaded a page, or the browser has opened a further dialog.
func (p *Page) answer(d Dialog, response Params) {
	p.t.Helper()
	p.send("Fetch.continueWithAuth", Params{"requestId": d.RequestID, "authChallengeResponse": response})
	p.check(p.from.SetReadDeadline(time.Now().Add(patience)))
	for isLoaded := false; !isLoaded && len(p.dialogs) == 0; {
		isLoaded = p.receive().Method == "Page.loadEventFired"
	}
}
