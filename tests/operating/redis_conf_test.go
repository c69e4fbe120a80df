package operating

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"kvstore/tests/need"
	"kvstore/tests/process"
)

func writeText(t *testing.T, path, text string) string {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// withRedisConf prepares a node that reads a redis.conf, and joins the first of some others.
func withRedisConf(t *testing.T, text string, others ...*process.Node) *process.Node {
	n := process.New(t, fmt.Sprint("n", len(others)))
	n.Settings = append([]string{"config=" + writeText(t, filepath.Join(n.Dir, "redis.conf"), text)}, n.Settings...)
	if len(others) > 0 {
		n.Settings = append(n.Settings, "cluster.join="+others[0].Gossip)
	}
	return n
}

// awaitWarning waits until kvstore status has a text, or lacks it.
func awaitWarning(t *testing.T, n *process.Node, text string, want bool) {
	t.Helper()
	var out string
	process.Await(t, func() bool {
		out, _ = kvstore(t, "status", "--admin.listen="+n.Admin) // the output says what is wrong
		return strings.Contains(out, "ring epoch") && strings.Contains(out, text) == want && (!want || strings.Contains(n.Output(), text))
	}, func() string { return fmt.Sprintf("%q in status and log, want %v: %s", text, want, out) })
}

func TestRedisConfOfAHelmChart(t *testing.T) {
	need.Long(t)
	t.Parallel()
	const common = "rename-command FLUSHALL \"\"\nrename-command EXISTS \"\"\nrename-command DEBUG \"\"\nmin-replicas-to-write 1\n" +
		"min-replicas-max-lag 5\nlua-time-limit 1\nloadmodule /modules/redisearch.so\n"
	first, sentinel := withRedisConf(t, common+"replica-priority 0\nreplica-announced no\n"), process.FreeAddress(t)
	second := withRedisConf(t, common+"replica-announce-ip localhost\nreplica-announce-port 7\n", first)
	first.Settings = append(first.Settings, "sentinel.listen="+sentinel)
	second.Settings = append(second.Settings, "sentinel.listen="+process.FreeAddress(t))
	first.Launch()
	awaitWarning(t, first, "lacks the commands of redisearch.so", true)
	c := process.Dial(t, first.Client)
	c.ExpectPrefix("SET k v", "-")
	second.Start()
	awaitReply(t, c, "SET k v", "OK")
	for _, command := range []string{"flushall", "EXISTS k", "QUORUM CALL 1 1 EXISTS k"} {
		c.ExpectPrefix(command, "-ERR unknown command")
	}
	c.Expect("MULTI", "OK")
	c.ExpectPrefix("FLUSHALL", "-ERR unknown command")
	c.ExpectPrefix("EXEC", "-EXECABORT")
	c.ExpectPrefix("EVAL redis.call('flushall') 0", "-ERR Unknown Redis command")
	c.Expect("COMMAND INFO flushall", "[(nil)]")
	c.Expect("MSETNX k other", "0")
	if got := c.Do("EVAL", "for i = 1, 2e7 do end return 1", "0"); got != "1" {
		t.Errorf("a long script: %s", got)
	}
	s := process.Dial(t, sentinel)
	awaitReply(t, s, "SENTINEL get-master-addr-by-name mymaster", "[localhost 7]")
	s.Expect("SENTINEL replicas mymaster", "[]")
	if out, err := kvstore(t, "config", "--rename-command", "FLUSHAL", ""); err == nil || !strings.Contains(out, "is no command") {
		t.Errorf("a wrong name: %v: %s", err, out)
	}
}

func TestRedisConfWithACLFile(t *testing.T) {
	need.Long(t)
	t.Parallel()
	n := withRedisConf(t, "aclfile users.acl\n")
	if err := n.TryStart(); !strings.Contains(fmt.Sprint(err), "server.users_file") {
		t.Fatalf("without the file: %v", err)
	}
	file := writeText(t, filepath.Join(n.Dir, "users.acl"), "user reader on >it's ~* +get (+set ~own:*)\r\n\nuser old on nopass\n")
	c, reader := process.Dial(t, n.Start().Client), process.Dial(t, n.Client)
	reader.Expect("AUTH reader it's", "OK")
	reader.Expect("SET own:k v", "OK")
	reader.ExpectPrefix("SET k v", "-NOPERM")
	writeText(t, file, "user new on nopass\nuser wrong +nonsense\n")
	awaitReply(t, c, "ACL LOAD", "users.acl:2")
	c.Expect("ACL USERS", "[default old reader]")
	writeText(t, file, "user new on nopass\n")
	n.Stop()
	c = process.Dial(t, n.Start().Client)
	awaitReply(t, c, "ACL USERS", "[default new]")
	for _, command := range []string{"ACL LOAD", "ACL SETUSER saved on >p", "ACL SAVE", "ACL SETUSER unsaved", "ACL LOAD"} {
		c.Expect(command, "OK")
	}
	c.Expect("ACL USERS", "[default new saved]")
	c.Expect("AUTH saved p", "OK")
}

func tlsDirectives(a *process.Authority) string {
	cert, key := a.Issue()
	return fmt.Sprintf("tls-replication yes\ntls-cert-file %q\ntls-key-file %q\ntls-ca-cert-dir %q\n", cert, key, filepath.Dir(a.File))
}

func TestRedisConfWithTLSBetweenNodes(t *testing.T) {
	need.Long(t)
	t.Parallel()
	ours := process.NewAuthority(t)
	first := withRedisConf(t, tlsDirectives(ours)).Start()
	second := withRedisConf(t, tlsDirectives(ours), first)
	second.Settings = append(second.Settings, "cluster.announce_rpc=localhost") // which its certificate does not name
	process.AwaitAll(t, []*process.Node{first, second.Start()})
	awaitReply(t, process.Dial(t, second.Client), "QUORUM CALL all all SET k v", "OK")
	cert, key := process.NewAuthority(t).Issue()
	foreign := tlsDirectives(ours) + fmt.Sprintf("tls-cert-file %q\ntls-key-file %q\n", cert, key)
	stranger := withRedisConf(t, foreign, first, second)
	stranger.Launch()
	process.Await(t, func() bool { return strings.Contains(first.Output()+second.Output(), "unknown authority") }, first.Output)
}

// Two new nodes list each other, and each trusts only its own authority.
func TestNodesThatDistrustEachOtherFormNoCluster(t *testing.T) {
	need.Long(t)
	t.Parallel()
	var nodes []*process.Node
	for _, name := range []string{"n1", "n2"} {
		a := process.NewAuthority(t)
		cert, key := a.Issue()
		n := process.New(t, name, "cluster.tls_mode=adopt", "cluster.tls_cert="+cert, "cluster.tls_key="+key, "cluster.tls_ca="+a.File)
		nodes = append(nodes, n)
	}
	for _, n := range nodes {
		n.Settings = append(n.Settings, "cluster.join="+nodes[0].Gossip+","+nodes[1].Gossip)
		n.Launch()
	}
	isRefused := regexp.MustCompile(`not in a cluster yet.*unknown authority`)
	process.Await(t, func() bool { return isRefused.MatchString(nodes[0].Output() + nodes[1].Output()) }, nodes[0].Output)
}

func TestStatusNamesAnEvictedDatabaseThatDoesNotExist(t *testing.T) {
	need.Long(t)
	t.Parallel()
	n := process.Single(t)
	c := process.Dial(t, n.Client)
	c.Expect("CONFIG SET maxmemory-databases 1,16", "OK")
	awaitStatus(t, n, "names database 16")
	c.Expect("CONFIG SET maxmemory-databases 1", "OK")
	awaitWarning(t, n, "names database 16", false)
}
