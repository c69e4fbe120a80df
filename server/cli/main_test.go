package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/signal"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/testscript"
	"github.com/rs/zerolog"

	"kvstore/server/admin"
)

const (
	// roleVariable makes the test binary behave like kvstore.
	roleVariable = "KVTEST_ROLE"
	// fakeVariable replaces the server by a fakeNode in a cluster of the given number of nodes.
	fakeVariable = "KVTEST_FAKE_NODES"
	// packageVariable names a file in place of packageFile, which the developer's machine may have.
	packageVariable = "KVTEST_PACKAGE_FILE"
)

func TestMain(m *testing.M) {
	if os.Getenv(roleVariable) == "kvstore" {
		kvstore()
	}
	testscript.Main(withoutSettings{m}, map[string]func(){"kvstore": kvstore, "await": await})
}

// withoutSettings runs the tests without the settings in the developer's environment, which nodes would inherit.
type withoutSettings struct{ m *testing.M }

func (w withoutSettings) Run() int {
	for _, variable := range os.Environ() {
		if name, _, _ := strings.Cut(variable, "="); strings.HasPrefix(name, "KVSTORE_") {
			os.Unsetenv(name)
		}
	}
	return w.m.Run()
}

// kvstore runs the program, with a fake node if fakeVariable is set.
func kvstore() {
	if count, err := strconv.Atoi(os.Getenv(fakeVariable)); err == nil && os.Args[1] == "server" {
		if err := fakeNode(os.Args[2:], count); err != nil {
			fmt.Fprintln(os.Stderr, "kvstore: "+err.Error())
			os.Exit(1)
		}
		os.Exit(0)
	}
	s := &shell{stdin: os.Stdin, stdout: os.Stdout, stderr: os.Stderr, environ: os.Environ(), packageFile: os.Getenv(packageVariable)}
	os.Exit(s.main(os.Args[1:]))
}

// await waits until a server for clients or operators answers at an address. A connection alone is
// not enough: a node listens on all its ports for a moment before it opens its directory. With a text
// and a subcommand after the address, it also repeats that subcommand until it prints the text.
func await() {
	for end := time.Now().Add(2 * time.Minute); time.Now().Before(end); time.Sleep(5 * time.Millisecond) { // another process's socket reports no event
		if len(os.Args) > 2 && !prints(os.Args[2], append(os.Args[3:], "--admin.listen="+os.Args[1])) {
			continue
		}
		c, err := net.DialTimeout("tcp", os.Args[1], time.Minute)
		if err != nil {
			continue
		}
		_ = c.SetDeadline(end)
		_, err = io.WriteString(c, "GET /metrics HTTP/1.0\r\n\r\n") // the port for clients replies with a protocol error
		if err == nil {
			_, err = c.Read(make([]byte, 1))
		}
		c.Close()
		if err == nil {
			return
		}
	}
	fmt.Fprintln(os.Stderr, "await: no server answers at "+os.Args[1])
	os.Exit(1)
}

func prints(text string, args []string) bool {
	var said strings.Builder
	(&shell{stdin: os.Stdin, stdout: &said, stderr: &said}).main(args)
	return strings.Contains(said.String(), text)
}

// fakeNode serves admin.listen like a node of a complete cluster, until a signal stops it. With
// node.rack=broken it does not start; with node.rack=deaf it ignores SIGTERM.
func fakeNode(args []string, count int) error {
	s := &shell{environ: os.Environ()}
	v := newInvocation("server")
	file := v.String("config", "", "")
	if err := v.parse(s, args); err != nil {
		return err
	}
	c, _, err := s.load(*file, v.settings)
	if err != nil {
		return err
	}
	if c.Node.Rack == "broken" {
		return errors.New("the disk is made of cheese")
	}
	stop := make(chan os.Signal, 1)
	signal.Notify(stop, syscall.SIGTERM, os.Interrupt)
	source := fakeSource{count: count, name: c.Node.Name, address: c.Server.Listen}
	server, err := admin.New(admin.Options{Listen: c.Admin.Listen, Source: source, Logger: zerolog.Nop(),
		Hot: func(_ context.Context, top int) admin.Hot { return fakeHot(top) }})
	if err != nil {
		return err
	}
	for <-stop; c.Node.Rack == "deaf"; <-stop {
	}
	return server.Shutdown(context.Background())
}

// fakeHot returns the busiest keys and partitions of a fake node.
func fakeHot(top int) admin.Hot {
	h := admin.Hot{HalfLife: 5, Members: 3, Silent: 1, Reads: 9000.4, Writes: 7.25, Keys: []admin.HotKey{
		{Key: "user:7", Bytes: 6, Reads: 4503.6, Share: 0.5, Slot: 2780, Partition: 43, Replicas: []string{"n2", "n1"}},
		{Key: `a\xff b`, Base64: "Yf8gYg==", Bytes: 70000, Beginning: true, Database: 15, Reads: 0, Writes: 7.25, Share: 0.0008, Partition: 1, Replicas: []string{"n1"}},
	}, Partitions: []admin.HotPartition{{Partition: 43, Reads: 4600, Writes: 1, Share: 0.511, Replicas: []string{"n2", "n1"}}}}
	h.Keys = h.Keys[:min(top, len(h.Keys))]
	return h
}

// fakeSource is the state of a complete cluster: this node and count-1 others.
type fakeSource struct {
	count         int
	name, address string
}

func (f fakeSource) Ready() error   { return nil }
func (f fakeSource) Healthy() error { return nil }

func (f fakeSource) Nodes() admin.NodeList {
	list := admin.NodeList{Cluster: "kvstore", ClusterID: "c1", Self: "0", Process: os.Getpid(), Ready: true, Epoch: 2, Partitions: 4}
	for i := range f.count {
		list.Nodes = append(list.Nodes, admin.Node{ID: strconv.Itoa(i), Name: "other", State: "alive", Member: true, DC: "dc1", Rack: "rack1", Replicas: 4, Primaries: 1})
	}
	list.Nodes[0].Name, list.Nodes[0].Address = f.name, f.address
	return list
}

func (f fakeSource) Ring() admin.Ring {
	ring := admin.Ring{ClusterID: "c1", Epoch: 2, Slots: 16384, Members: f.Nodes().Nodes}
	for i := range 4 {
		ring.Partitions = append(ring.Partitions, admin.Partition{Partition: i, FirstSlot: i * 4096, LastSlot: i*4096 + 4095, Replicas: []string{"0"}})
	}
	return ring
}

func (f fakeSource) Merge(context.Context, []admin.Node) error { return nil }
