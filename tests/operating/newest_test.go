package operating

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"kvstore/tests/need"
	"kvstore/tests/process"
)

// A generation is a number from 1 to lastGeneration. It stands for a password of the user shop, one of the default user, and a
// limit of the cache. Only the first one has the user intern.
const lastGeneration = 3

func limitOf(generation int) string { return fmt.Sprint(generation << 26) }

// writeGeneration writes a node's files.
func writeGeneration(t *testing.T, n *process.Node, generation int) {
	users := fmt.Sprintf("user shop on >shop%d ~* +@all\nuser intern on >intern1 ~* +@all\n", generation)
	writeText(t, filepath.Join(n.Dir, "kvstore.toml"), fmt.Sprintf("[server]\nrequirepass = \"default%d\"\nusers_file = %q\n[cache]\nmax_size = \"%sB\"\n",
		generation, writeText(t, filepath.Join(n.Dir, "users.acl"), users), limitOf(generation)))
}

func setGeneration(c *process.Conn, generation int) {
	c.Expect(fmt.Sprintf("ACL SETUSER shop resetpass >shop%d", generation), "OK")
	c.Expect(fmt.Sprintf("CONFIG SET requirepass default%d maxmemory %s", generation, limitOf(generation)), "OK")
}

// inForce returns the passwords that a node accepts, and its limit.
func inForce(t *testing.T, n *process.Node) string {
	c := process.Dial(t, n.Client)
	defer c.Close()
	var found []string
	for _, user := range []string{"intern", "shop", "default"} {
		for generation := 1; generation <= lastGeneration; generation++ {
			if reply, _ := c.Try("AUTH", user, fmt.Sprint(user, generation)); reply == "OK" {
				found = append(found, fmt.Sprint(user, generation))
			}
		}
	}
	limit, _ := c.Try("CONFIG", "GET", "maxmemory")
	return strings.Join(append(found, limit), " ")
}

// generations is a cluster whose nodes begin with the files of the first generation.
type generations struct {
	t       *testing.T
	nodes   []*process.Node
	program string // of new nodes; see process.Node.Program
}

func (g *generations) add() *process.Node {
	n := process.New(g.t, fmt.Sprint("n", len(g.nodes)+1),
		"server.scope=cluster", "cluster.secret=b2xkIHNlY3JldCBvZiAxNg==") // an older release has another scope by default
	n.Settings = append(n.Settings, "config="+filepath.Join(n.Dir, "kvstore.toml"))
	if g.nodes = append(g.nodes, n); len(g.nodes) > 1 {
		n.Settings = append(n.Settings, "cluster.join="+g.nodes[0].Gossip)
	}
	n.Program = g.program
	writeGeneration(g.t, n, 1)
	return n.Start()
}

func (g *generations) restart(n *process.Node) { n.Stop(); n.Start() }

func (g *generations) edit(n *process.Node, generation int) {
	writeGeneration(g.t, n, generation)
	g.restart(n)
}

// await waits until some nodes have the same passwords and limit.
func (g *generations) await(step string, nodes []*process.Node, passwords string, generation int) {
	g.t.Helper()
	for _, n := range nodes {
		got, want := "", passwords+" [maxmemory "+limitOf(generation)+"]"
		process.Await(g.t, func() bool { got = inForce(g.t, n); return got == want },
			func() string { return fmt.Sprintf("after %s, %s has %s, want %s", step, n.Name, got, want) })
	}
}

func (g *generations) awaitStatus(generation int, want string, isThere bool) {
	g.t.Helper()
	said := ""
	process.Await(g.t, func() bool {
		said, _ = kvstore(g.t, "status", "--admin.listen="+g.nodes[0].Admin, fmt.Sprint("--server.requirepass=default", generation))
		return strings.Contains(said, "ring epoch") && strings.Contains(said, want) == isThere
	}, func() string { return fmt.Sprintf("%q in the status, want %v: %s", want, isThere, said) })
}

// No routine step brings back an older user, password or limit, however they have changed.
func TestNewestChangeWins(t *testing.T) {
	need.Long(t)
	t.Parallel()
	for name, c := range map[string]struct {
		change func(*generations, *process.Conn)
		want   int // the generation in force
	}{
		"by command": {want: 2, change: func(g *generations, c *process.Conn) {
			setGeneration(c, 2)
			g.awaitStatus(2, "at n3, "+filepath.Join(g.nodes[2].Dir, "users.acl")+` differs from what is in force: the user "shop", the user "intern"`, true)
			g.awaitStatus(2, "kvstore.toml differs from what is in force: cache.max_size, the password", true)
		}},
		"by file": {want: 2, change: func(g *generations, _ *process.Conn) {
			g.edit(g.nodes[0], 2)
			g.await("the first edit", g.nodes[1:], "shop1 default1 default2", 1)
			g.edit(g.nodes[1], 2)
			g.await("the second edit", g.nodes[2:], "shop2 default1 default2", 2)
			g.awaitStatus(2, "overrides the configuration", true)
			g.edit(g.nodes[2], 2)
			g.awaitStatus(2, "overrides the configuration", false)
			g.awaitStatus(2, "kvstore.toml differs", false)
		}},
		"by command, while the files change": {want: 3, change: func(g *generations, _ *process.Conn) {
			g.edit(g.nodes[0], 2)
			g.edit(g.nodes[1], 2)
			g.await("the second edit", g.nodes[2:], "shop2 default1 default2", 2)
			setGeneration(login(g.t, g.nodes[1], "default2"), 3)
			g.edit(g.nodes[2], 2)
		}},
		"by file, after a command": {want: 3, change: func(g *generations, c *process.Conn) {
			setGeneration(c, 2)
			g.edit(g.nodes[0], 3)
			g.await("the first edit", g.nodes, "shop2 default2 default3", 2)
			g.edit(g.nodes[0], 1)
			g.await("its correction", g.nodes, "shop2 default2", 2)
			g.edit(g.nodes[0], 3)
			g.edit(g.nodes[1], 3)
			g.edit(g.nodes[2], 3)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g := &generations{t: t}
			for range 3 {
				g.add()
			}
			check := func(step string) {
				t.Helper()
				g.await(step, g.nodes, fmt.Sprintf("shop%d default%[1]d", c.want), c.want)
			}
			g.await("the start", g.nodes, "intern1 shop1 default1", 1)
			client := login(t, g.nodes[0], "default1")
			client.Expect("ACL DELUSER intern", "1")
			c.change(g, client)
			check("the change")
			g.restart(g.nodes[2])
			check("a restart")

			var backups []string
			for _, n := range g.nodes {
				backups = append(backups, filepath.Join(t.TempDir(), "backup"))
				mustRun(t, "backup", "--node", backups[len(backups)-1], "--admin.listen="+n.Admin, fmt.Sprint("--server.requirepass=default", c.want))
			}
			destroy(t, g.nodes[1])
			writeGeneration(t, g.nodes[1], 1)
			g.nodes[1].Start()
			check("a new disk with old files")
			fourth := g.add()
			check("a fourth node with old files")

			fourth.Kill()
			g.nodes = g.nodes[:3]
			for _, n := range g.nodes {
				destroy(t, n)
			}
			for i, n := range g.nodes {
				writeGeneration(t, n, 1)
				mustRun(t, "restore", backups[i], "--all=again", "--accept-single-nodes", "--storage.dir="+n.Data())
				n.Launch()
			}
			for _, n := range g.nodes {
				process.Await(t, func() bool { return isListening(t, n) }, n.Output)
			}
			check("a restore with old files")
		})
	}
}

func isListening(t *testing.T, n *process.Node) bool {
	c, err := process.TryDial(t, n.Client)
	if err == nil {
		c.Close()
	}
	return err == nil
}

// What ACL SAVE writes is no edit.
func TestChangedFileIsNotAlwaysNewer(t *testing.T) {
	need.Long(t)
	t.Parallel()
	g := &generations{t: t}
	n := g.add()
	c := login(t, n, "default1")
	for _, command := range []string{"ACL SETUSER saved on >p", "ACL SAVE"} {
		c.Expect(command, "OK")
	}
	c.Expect("ACL DELUSER intern saved", "2")
	g.restart(n)
	login(t, n, "default1").Expect("ACL USERS", "[default shop]")

	n.Stop() // the way back in for an operator who is locked out
	if err := os.Remove(filepath.Join(n.Data(), "users")); err != nil {
		t.Fatal(err)
	}
	login(t, n.Start(), "saved p")
}

func TestUserThatAllFilesHaveDroppedIsDeleted(t *testing.T) {
	need.Long(t)
	t.Parallel()
	const intern = "server.users=intern on >first +get"
	first := process.New(t, "n1", intern).Start()
	nodes := []*process.Node{first, process.New(t, "n2", intern, "cluster.join="+first.Gossip).Start()}
	restart := func(n *process.Node, users string) {
		n.Stop()
		n.Settings = slices.Concat(n.Settings, []string{"server.users=" + users})
		n.Start()
	}
	process.Dial(t, nodes[0].Client).Expect("ACL SETUSER made on >p", "OK")
	restart(nodes[1], "")
	awaitReply(t, process.Dial(t, nodes[1].Client), "AUTH intern first", "OK")
	restart(nodes[0], "")
	awaitReply(t, process.Dial(t, nodes[1].Client), "ACL USERS", "[default made]")
	process.Dial(t, nodes[0].Client).Expect("ACL SETUSER intern on", "OK")
	for _, password := range []string{"second", "third"} { // one node suffices for a user that no other has
		restart(nodes[0], "intern on >"+password)
		awaitReply(t, process.Dial(t, nodes[1].Client), "AUTH intern "+password, "OK")
	}
}

func TestDeadMemberKeepsNoPasswordAndNoUserValid(t *testing.T) {
	need.Long(t)
	t.Parallel()
	settings := []string{"server.requirepass=leaked", "server.users=intern on >p +get"}
	nodes := []*process.Node{process.New(t, "n1", settings...).Start()}
	for _, name := range []string{"n2", "n3"} {
		nodes = append(nodes, process.New(t, name, slices.Concat(settings, []string{"cluster.join=" + nodes[0].Gossip})...).Start())
	}
	process.Await(t, func() bool {
		out, _ := kvstore(t, "status", "--in-sync", "--server.requirepass=leaked", "--admin.listen="+nodes[0].Admin)
		return strings.Contains(out, "in sync: 3 nodes")
	}, nodes[0].Output)
	nodes[2].Kill()
	for _, n := range nodes[:2] {
		n.Stop()
		n.Settings = slices.Concat(n.Settings, []string{"server.requirepass=fresh", "server.users="})
		n.Start()
	}
	for _, n := range nodes {
		if n == nodes[2] { // with its old configuration
			process.Await(t, func() bool { return strings.Contains(nodes[0].Output()+nodes[1].Output(), "all nodes have configured") }, nodes[0].Output)
			n.Start()
		}
		awaitReply(t, process.Dial(t, n.Client), "AUTH fresh", "OK")
		awaitReply(t, process.Dial(t, n.Client), "AUTH leaked", "WRONGPASS")
		reply := ""
		process.Await(t, func() bool { // the deletion of the user closes a connection that has logged in
			reply, _ = process.Dial(t, n.Client).Try("AUTH", "intern", "p")
			return strings.Contains(reply, "WRONGPASS")
		}, func() string { return reply })
	}
}

// The passwords of a file change without a restart, and the admin port needs no login because of them.
func TestPasswordFileReplacesAStoredPassword(t *testing.T) {
	need.Long(t)
	t.Parallel()
	file := writeText(t, filepath.Join(t.TempDir(), "password"), "first\n")
	n := process.Single(t, "server.requirepass_file="+file)
	rotate := func(from, to string) {
		writeText(t, file, to+"\n")
		n.Signal(syscall.SIGHUP)
		awaitReply(t, login(t, n, to), "AUTH "+from, "WRONGPASS")
	}
	rotate("first", "second")
	process.Await(t, func() bool { return strings.Contains(n.Output(), "all nodes have configured") }, n.Output)
	awaitStatus(t, n, "ring epoch")
	login(t, n, "second").Expect("ACL SETUSER default resetpass >leaked", "OK")
	rotate("leaked", "first")
}

// ACL SAVE writes the password into the file of users, which makes server.requirepass redundant.
func TestFileOfUsersKeepsThePassword(t *testing.T) {
	need.Long(t)
	t.Parallel()
	for name, before := range map[string]string{
		"nothing is stored":      "ACL SETUSER other",
		"only rights are stored": "ACL SETUSER default -flushall",
		"the password is stored": "ACL SETUSER default resetpass >first",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			file := writeText(t, filepath.Join(t.TempDir(), "users.acl"), "")
			n := process.Single(t, "server.users_file="+file, "server.requirepass=first")
			restartWith := func(password string) {
				n.Stop()
				n.Settings = slices.DeleteFunc(n.Settings, func(s string) bool { return strings.HasPrefix(s, "server.requirepass=") })
				n.Settings = append(n.Settings, "server.requirepass="+password)
				n.Start()
			}
			c := login(t, n, "first")
			c.Expect(before, "OK")
			c.Expect("ACL SAVE", "OK")
			restartWith("")
			time.Sleep(1500 * time.Millisecond) // a removal would be final by then
			if reply, _ := process.Dial(t, n.Client).Try("GET", "key"); !strings.Contains(reply, "NOAUTH") {
				t.Fatalf("a client without a password gets %q", reply)
			}
			login(t, n, "first")
			restartWith("second")
			awaitReply(t, login(t, n, "second"), "AUTH first", "WRONGPASS")
		})
	}
}

// Each of the two releases opens what the other one has stored.
func TestUpgradeBringsNoUserBack(t *testing.T) {
	need.Machine(t, "the git history")
	t.Parallel()
	g := &generations{t: t, program: buildReleased(t, previous)}
	n := g.add()
	c := login(t, n, "default1")
	c.Expect("ACL DELUSER intern", "1")
	setGeneration(c, 2)
	n.Program = ""
	g.restart(n)
	g.await("the upgrade", g.nodes, "shop2 default2", 2)
	g.edit(n, 3)
	g.await("an edit", g.nodes, "shop3 default3", 3)
	n.Program = g.program
	g.restart(n)
	g.await("the way back", g.nodes, "shop3 default3", 3)
	n.Program = ""
	g.restart(n)
	mustRun(t, "cluster", "finalize", "--admin.listen="+n.Admin, "--server.requirepass=default3")
	g.await("the final upgrade", g.nodes, "shop3 default3", 3)
}
