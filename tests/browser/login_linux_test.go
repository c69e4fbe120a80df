package browser

import (
	"testing"

	"kvstore/tests/need"
	"kvstore/tests/process"
)

func TestLoginShowsKeys(t *testing.T) {
	need.Root(t)
	need.Machine(t, "Chromium")
	_, p := start(t)
	n := process.Single(t, "server.requirepass=p", "server.slow_command=1ns")
	c := process.Dial(t, n.Client)
	c.Expect("AUTH p", "OK")
	c.Expect("SET session:7 v", "OK")
	p.Open("http://" + n.Admin + "/")
	p.Await("#slow a[href=login]", "Log in")
	p.Open("http://default:p@" + n.Admin + "/login") // in place of the browser's dialog
	p.Await("#slow", "session:7")
	p.Open("http://" + n.Admin + "/")
	p.Await("#slow", "session:7")
}

// A poll has a timeout, which would close its dialog. So each dialog must belong to the loading of a page.
func TestLoginWaitsForItsAnswer(t *testing.T) {
	need.Root(t)
	need.Machine(t, "Chromium")
	_, p := start(t)
	n := process.Single(t)
	c := process.Dial(t, n.Client)
	nextDialog := func() Dialog {
		t.Helper()
		d := p.AwaitDialog()
		if d.ResourceType != "Document" {
			t.Fatalf("a request of the type %s has opened the dialog", d.ResourceType)
		}
		return d
	}
	p.Open("http://" + n.Admin + "/")
	p.Await("#live", "live")
	p.HoldDialogs()

	c.Expect("ACL SETUSER ops on >first +@all ~*", "OK")
	p.LogIn(nextDialog(), "ops", "first")
	p.Await("#live", "live")

	c.Expect("ACL SETUSER ops resetpass >second", "OK")
	p.Cancel(nextDialog())
	p.Await("h1 + p", "needs a valid name and password")

	c.Expect("ACL SETUSER app on >third +get ~*", "OK")
	p.Visit("http://" + n.Admin + "/")
	p.LogIn(nextDialog(), "app", "third")
	p.Await("h1 + p", "user app may not do this; it needs the rule +info")

	p.Visit(p.Eval("document.links[0].href"))
	p.LogIn(nextDialog(), "ops", "second")
	p.Await("#live", "live")
}
