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
