//go:build s3

package s3

import (
	"context"
	"flag"
	"fmt"
	"io"
	"math"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"

	"kvstore/cluster/backup"
	"kvstore/storage/vfs"
	"kvstore/tests/lab"
	"kvstore/tests/process"
)

var awayFor = flag.Duration("away", 45*time.Second, "how long the killed store stays away; the lock lapses after 40s")

// launch starts a command of kvstore.
func launch(t *testing.T, args ...string) *lab.Server {
	s := &lab.Server{Name: args[0], Dir: filepath.Join(t.TempDir(), args[0]), Command: append([]string{process.Binary()}, args...)}
	if err := s.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Kill)
	return s
}

func output(s *lab.Server) string {
	text, _ := os.ReadFile(s.Log())
	return string(text)
}

// await has no limit of time, because the size of the data has none.
func await(t *testing.T, s *lab.Server, what string, holds func() bool) {
	t.Helper()
	if err := s.Await(t.Context(), what, holds); err != nil {
		t.Fatalf("%v\n%s", err, output(s))
	}
}

// expectSuccess waits for the end of a command.
func expectSuccess(t *testing.T, s *lab.Server) {
	t.Helper()
	<-s.Done()
	expectNoKey(t, output(s))
	if t.Logf("kvstore %s:\n%s", s.Name, output(s)); s.Err() != nil {
		t.Fatal(s.Err())
	}
}

// keepAway starts a killed store again, after awayFor and once a command has said that it waits.
func keepAway(t *testing.T, seaweed, command *lab.Server) {
	back := time.Now().Add(*awayFor)
	await(t, command, "it waits", func() bool {
		return strings.Contains(output(command), "waiting for the store") && time.Now().After(back)
	})
	if err := seaweed.Start(); err != nil {
		t.Fatal(err)
	}
}

// backUpThroughAKill kills the store once it has a table of the first backup. One node is slow until then.
func backUpThroughAKill(t *testing.T, n *process.Node, seaweed *lab.Server, client minio.Core) {
	c := process.Dial(t, n.Client)
	c.Expect(fmt.Sprintf("CONFIG SET transfer.rate %dKiB", *megabytes<<10/8), "OK")
	command := launch(t, "backup", "--cluster", location, "--admin.listen="+n.Admin)
	await(t, command, "a table is stored", func() bool {
		for o := range client.ListObjectsIter(t.Context(), bucket, minio.ListObjectsOptions{Prefix: "prod/files/", Recursive: true}) {
			if strings.Contains(o.Key, ".sst") {
				return true
			}
		}
		return false
	})
	seaweed.Kill()
	c.Expect("CONFIG SET transfer.rate 256MiB", "OK")
	keepAway(t, seaweed, command)
	expectSuccess(t, command)
}

// valve is a proxy that passes on the answers of the store up to a limit, and then holds them.
type valve struct {
	address       string
	passed, limit atomic.Int64
	clients       sync.Map // its keys are the open connections
}

func openValve(t *testing.T, store string) *valve {
	socket, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	v := &valve{address: socket.Addr().String()}
	var running sync.WaitGroup
	t.Cleanup(func() { socket.Close(); running.Wait() })
	running.Go(func() {
		for c, err := socket.Accept(); err == nil; c, err = socket.Accept() {
			running.Go(func() { v.serve(t.Context(), c, store) })
		}
	})
	return v
}

func (v *valve) serve(ctx context.Context, client net.Conn, store string) {
	v.clients.Store(client, nil)
	defer v.clients.Delete(client)
	defer client.Close()
	server, err := net.Dial("tcp", store)
	if err != nil {
		return
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	context.AfterFunc(ctx, func() { server.Close() })
	go func() { _, _ = io.Copy(server, client); cancel() }()
	_, _ = io.Copy(client, backup.Metered(server, func(n int) error {
		for v.passed.Add(int64(n)); v.isShut() && ctx.Err() == nil; {
			time.Sleep(lab.Pause)
		}
		return ctx.Err()
	}))
}

// cut drops the answers that wait in the buffers of the sockets.
func (v *valve) cut() {
	for client := range v.clients.Range {
		client.(net.Conn).Close()
	}
}

func (v *valve) isShut() bool { return v.passed.Load() >= v.limit.Load() }

// restoreThroughKills kills the store after a third of a node's data, and the restore after two.
func restoreThroughKills(t *testing.T, n *process.Node, seaweed *lab.Server) {
	third, v := int64(*megabytes)*1e6/3, openValve(t, strings.TrimPrefix(os.Getenv("AWS_ENDPOINT_URL_S3"), "http://"))
	args := []string{"restore", location, "--all=monday", "--node.name=" + n.Name, "--storage.dir=" + n.Data(), "--backup.s3_endpoint=http://" + v.address}
	v.limit.Store(third)
	command := launch(t, args...)
	await(t, command, "a third is fetched", v.isShut)
	seaweed.Kill()
	v.cut()
	v.limit.Store(2 * third)
	keepAway(t, seaweed, command)
	await(t, command, "two thirds are fetched", v.isShut)
	command.Kill()
	if err := n.TryStart(); err == nil || !strings.Contains(n.Output(), "was not restored to the end") {
		t.Fatalf("a start with half of the files: %v", err)
	}
	v.limit.Store(math.MaxInt64)
	expectSuccess(t, launch(t, args...))

	files, err := backup.List(vfs.OS{}, n.Data())
	size := (&backup.Manifest{Files: files}).Bytes()
	const underWay = 4 * 64 << 20 // tables, at the kill
	if t.Logf("both restores have fetched %d MB of %d", v.passed.Load()/1e6, size/1e6); err != nil || v.passed.Load() > size+underWay {
		t.Errorf("that is too much; %v", err)
	}
}
