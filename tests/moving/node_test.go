package moving

import (
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"kvstore/resp/client"
	"kvstore/tests/need"
	"kvstore/tests/process"
)

// appearance returns all that tells a client which kind of server it has.
func appearance(c conn) string {
	info := c.do("INFO").Fields()
	_, slots := c.Do("CLUSTER", "SLOTS")
	return fmt.Sprintf("%s %s %s %s %v", info["redis_mode"], info["cluster_enabled"], c.do("HELLO", 2).Item(9).Text,
		c.do("CONFIG", "GET", "cluster-enabled").Item(1).Text, slots)
}

func TestBothKindsOfClients(t *testing.T) {
	need.Redis(t)
	t.Parallel()
	single, nodes := appearance(startRedis(t, "redis-server", "").conn), []*process.Node{}
	second, port := freeAddress(t)
	for i, settings := range [][]string{{"server.listen_single=" + second}, {"server.appear=single", "server.routing=proxy"}} {
		if settings = append(settings, process.RedisCluster, "replication.n=1"); i > 0 {
			settings = append(settings, "cluster.join="+nodes[0].Gossip)
		}
		nodes = append(nodes, process.New(t, fmt.Sprint("n", i), settings...).Start())
	}
	process.AwaitAll(t, nodes)
	for address, want := range map[string]string{nodes[0].Client: "cluster 1 cluster yes <nil>", second: single, nodes[1].Client: single} {
		if got := appearance(dial(t, address)); got != want {
			t.Errorf("%s appears as %q, want %q", address, got, want)
		}
	}
	plain, clustered, moved := dial(t, second), dial(t, nodes[0].Client), ""
	process.Await(t, func() bool {
		for i := range 50 {
			plain.do("SET", i, "v")
			if _, err := clustered.Do("GET", fmt.Sprint(i)); err != nil {
				moved = fmt.Sprint(i)
			}
		}
		return moved != ""
	}, func() string { return "no key is redirected" })
	clustered.do("RESTORE-ASKING", moved, 0, string(plain.do("DUMP", moved).Text), "REPLACE")
	if n, at := len(plain.do("KEYS", "*").Items), plain.do("INFO").Fields()["tcp_port"]; n != 50 || at != port {
		t.Errorf("the second address has %d keys and the port %s", n, at)
	}
	if _, err := plain.Do("REPLICAOF", "127.0.0.1", port); !strings.Contains(fmt.Sprint(err), "kvstore move") {
		t.Errorf("REPLICAOF: %v", err)
	}
	kvstore(t, t.TempDir(), "export", "dump.rdb", "--from", nodes[0].Client).expect(t, 1, "server.listen_single")
}

func TestStartLikeRedis(t *testing.T) {
	need.Redis(t)
	t.Parallel()
	source := startRedis(t, "redis-server", "")
	source.do("SET", "k", "v")
	source.save()
	single, dir := appearance(source.conn), source.dir
	source.Kill()
	short, err := os.MkdirTemp("", "kv") // the path of a socket must be short
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(short)
	socket := filepath.Join(short, "s")
	writeFile(t, filepath.Join(dir, "6379.log"), "a log of Redis")
	writeFile(t, filepath.Join(dir, "users.conf"), "user reader on '>two words' ~* +@read +ping\r\n")
	conf := writeFile(t, filepath.Join(dir, "redis.conf"), "\ufeff# a comment\r\nBIND 127.0.0.1\r\nPort "+source.port+"\r\ndir \""+dir+"\"\r\n"+
		"requirepass \"p\\x41ss\"\r\nsave 900 1\r\nmaxmemory 1gb\r\ninclude users.conf\r\nunixsocket "+socket+"\r\nunixsocketperm 770\r\n")
	own := []string{"--cluster.gossip", process.FreeAddress(t), "--cluster.rpc", process.FreeAddress(t), "--admin.listen="}
	start, moved := append([]string{"server", conf, "--timeout", "300"}, own...), filepath.Join(dir, "from-redis", "dump.rdb")
	kvstore(t, t.TempDir(), start...).expect(t, 1, "kvstore import "+moved+" --to "+source.address)
	if err := errors.Join(os.Mkdir(filepath.Dir(moved), 0o700), os.Rename(filepath.Join(dir, "dump.rdb"), moved)); err != nil {
		t.Fatal(err)
	}
	node := kvstore(t, t.TempDir(), start...)
	for _, address := range []string{"redis://:pAss@" + source.address, "unix://:pAss@" + socket} {
		if got := appearance(dial(t, address)); got != single {
			t.Errorf("%s appears as %q", address, got)
		}
	}
	if _, err := dial(t, "redis://reader:two%20words@"+source.address).Do("SET", "k", "v"); !strings.HasPrefix(fmt.Sprint(err), "NOPERM") {
		t.Errorf("SET of the reader: %v", err)
	}
	if info, err := os.Stat(socket); err != nil || info.Mode().Perm() != 0o770 {
		t.Errorf("the socket: %v, %v", info, err)
	}
	stranger, err := client.Dial(t.Context(), client.Address{Host: socket})
	if err == nil {
		_, err = stranger.Do("GET", "k")
	}
	if !strings.HasPrefix(fmt.Sprint(err), "NOAUTH") {
		t.Errorf("GET without a password: %v", err)
	}
	node.await(t, `["save","maxmemory"]`, 1)
	node.Kill()

	// Only a socket, which the dead process has left behind. A node that is not new starts beside a dump.
	writeFile(t, filepath.Join(dir, "dump.rdb"), "REDIS0009")
	kvstore(t, dir, append([]string{"server", "--port", "0", "--unixsocket", socket, "--dir", ".", "--cluster-enabled", "yes"}, own...)...)
	if got := appearance(dial(t, "unix://"+socket)); !strings.HasPrefix(got, "cluster") {
		t.Errorf("the node appears as %q", got)
	}
	if got := string(readFile(t, filepath.Join(dir, "6379.log"))); got != "a log of Redis" {
		t.Errorf("the log of Redis is now %q", got)
	}
	kvstore(t, dir, "config", "redis.conf").expect(t, 0, "[server]\nlisten = \""+source.address+"\"\nappear = \"single\"")
	kvstore(t, dir, "server", "--user", "u", "+nonsense").expect(t, 1, "--user", "nonsense")
}

// TestUpstreamFiles takes the redis.conf that is installed beside a server, as CONFIG REWRITE leaves it,
// and a file with all settings of that server.
func TestUpstreamFiles(t *testing.T) {
	need.Redis(t)
	t.Parallel()
	eachServer(t, func(t *testing.T, program string) {
		dir := t.TempDir()
		address, port := freeAddress(t)
		conf := filepath.Join(dir, "redis.conf")
		upstream, _ := os.ReadFile(filepath.Join(filepath.Dir(program), "../etc/redis.conf"))
		writeFile(t, conf, strings.Replace(string(upstream), "\ndir ", "\n# dir ", 1)) // it may not exist
		server := start(t, dir, program, conf, "--bind", "127.0.0.1", "--port", port, "--dir", dir, "--pidfile", "")
		c := dial(t, address)
		c.do("CONFIG", "REWRITE")
		all := c.do("CONFIG", "GET", "*").Items
		server.Kill()
		var lines strings.Builder
		for i := 0; i < len(all); i += 2 {
			fmt.Fprintf(&lines, "%s %q\n", all[i].Text, all[i+1].Text)
		}
		kvstore(t, dir, "config", writeFile(t, filepath.Join(dir, "all.conf"), lines.String())).expect(t, 0)
		kvstore(t, dir, "server", conf, "--cluster.gossip", process.FreeAddress(t), "--cluster.rpc", process.FreeAddress(t), "--admin.listen=")
		dial(t, address).do("SET", "k", "v")
	})
}

func TestExporterHasTheAdminPort(t *testing.T) {
	need.Long(t)
	t.Parallel()
	const adminPort = "127.0.0.1:9121"
	if exporter, err := net.Listen("tcp", adminPort); err == nil { // otherwise another process stands for it
		defer exporter.Close()
	}
	address, port := freeAddress(t)
	own := []string{"server", "--cluster.gossip", process.FreeAddress(t), "--cluster.rpc", process.FreeAddress(t)}
	asRedis := slices.Concat(own, []string{"--port", port, "--bind", "127.0.0.1"})
	kvstore(t, t.TempDir(), slices.Concat(own, []string{"--server.listen", address})...).expect(t, 1, "admin.listen", "in use")
	kvstore(t, t.TempDir(), slices.Concat(asRedis, []string{"--admin.listen", adminPort})...).expect(t, 1, "admin.listen", "in use")
	node := kvstore(t, t.TempDir(), asRedis...)
	node.await(t, "choose a port with --admin.listen", 1)
	dial(t, address).do("SET", "k", "v")
	kvstore(t, t.TempDir(), asRedis...).expect(t, 1, "server.listen", "in use")
	signal(t, node, syscall.SIGTERM)
	node.expect(t, 0)
}
