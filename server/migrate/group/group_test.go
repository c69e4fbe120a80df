package group

import (
	"fmt"
	"io"
	"testing"
	"time"

	"kvstore/resp/client"
)

// The tests of tests/moving use real servers.

func TestClassify(t *testing.T) {
	master := Describe(map[string]string{"role": "master", "run_id": "m", "master_replid": "h", "slave0": "ip=a,port=1", "slave1": "ip=tool,port=0"})
	for name, c := range map[string]struct {
		server Server
		want   string // replicas, joining, unreachable, hidden, rivals; whether it may succeed
	}{
		"replica":         {Server{Host: "a:1", History: "h", follows: "m", linked: true}, "1 0 0 0 0 true"},
		"cut off":         {Server{Host: "b:1", History: "h", follows: "m"}, "1 0 0 0 0 true"},
		"loading":         {Server{Host: "a:1", History: "own", follows: "m"}, "0 1 0 0 0 false"},
		"silent":          {Server{Host: "a:1", Err: io.EOF}, "0 0 0 1 0 false"},
		"another login":   {Server{Host: "a:1", Err: client.Error("NOAUTH")}, "0 0 1 0 0 false"},
		"stranger":        {Server{Host: "a:1", History: "own", IsMaster: true}, "0 0 0 1 0 false"},
		"tool":            {Server{Host: "tool:0", Err: io.EOF}, "0 0 0 0 0 false"},
		"promoted":        {Server{Host: "b:1", History: "new", Former: "h", IsMaster: true}, "0 0 0 0 1 false"},
		"another address": {Server{Host: "b:1", History: "h", Run: "m", IsMaster: true}, "0 0 0 0 0 true"},
	} {
		g := New(client.Address{}, nil)
		if err := g.adopt(master); err != nil {
			t.Fatal(err)
		}
		g.note(c.server)
		v := g.classify(master, []Server{c.server})
		if got := fmt.Sprint(len(v.Replicas), len(v.Joining), len(v.Unreachable), len(v.Hidden), len(v.Rivals), g.maySucceed(c.server.Host)); got != c.want {
			t.Errorf("%s: %s, want %s", name, got, c.want)
		}
	}
}

func TestPauseDoesNotCoverANewProcess(t *testing.T) {
	master := Server{Run: "m", IsMaster: true}
	p := Pause{servers: []Server{master, {Run: "held"}}}
	for run, want := range map[string]bool{"held": true, "restarted": false} {
		if p.Covers([]Survey{{Master: master, Replicas: []Server{{Run: run}}}}) != want {
			t.Errorf("%s: want %v", run, want)
		}
	}
}

func TestWhichSilentReplicasAreHidden(t *testing.T) {
	master := Describe(map[string]string{"role": "master", "run_id": "m", "master_replid": "h", "slave0": "ip=a,port=1"})
	for name, before := range map[string]func(*Group){
		"it has answered":    func(g *Group) { g.note(Server{Host: "a:1", History: "h", follows: "m", linked: true}) },
		"a Sentinel watches": func(g *Group) { g.watchedAt = time.Now() },
	} {
		g, silent := New(client.Address{}, nil), Server{Host: "a:1", Err: io.EOF}
		if err := g.adopt(master); err != nil {
			t.Fatal(err)
		}
		before(g)
		g.note(silent)
		if v := g.classify(master, []Server{silent}); len(v.Unreachable) != 1 {
			t.Errorf("%s: %+v", name, v)
		}
	}
}
