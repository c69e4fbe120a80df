package moving

import (
	"fmt"
	"net"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"kvstore/tests/need"
)

func (s *scene) addReplica(flags ...string) *redis {
	r := startRedis(s, s.program, "", append(flags, "--replicaof", "127.0.0.1", s.source.port)...)
	s.source.do("SET", "before", 1)
	r.awaitInfo("replication", "master_link_status", "up")
	return r
}

// addSentinel starts a Sentinel with a password of its own, and waits until it could promote the replica.
func (s *scene) addSentinel() *redis {
	r := &redis{dir: s.TempDir()}
	r.address, r.port = freeAddress(s)
	r.child = start(s, r.dir, s.program, writeFile(s, filepath.Join(r.dir, "conf"), fmt.Sprintf(
		"bind 127.0.0.1\nport %s\nrequirepass own\nsentinel monitor m 127.0.0.1 %s 1\nsentinel down-after-milliseconds m 4000\n", r.port, s.source.port)), "--sentinel")
	r.conn = dial(s, "redis://:own@"+r.address)
	s.env = []string{"KVSTORE_FROM_SENTINEL_PASSWORD=own"}
	s.await("Sentinel", func() bool {
		return string(r.do("SENTINEL", "REPLICAS", "m").Item(0).Field("master-link-status").Text) == "ok"
	})
	return r
}

// finishAt writes to a new master, and expects that the move gets there without a snapshot for itself.
func (s *scene) finishAt(master *redis) {
	master.awaitInfo("replication", "role", "master")
	master.do("SET", "after", 1)
	s.finish().expect(s, 0, "safe to switch")
	expectEqual(s, s.target, master.conn)
	if !strings.Contains(master.output(), "<unknown-replica-port> accepted") { // the old master may need a snapshot
		s.Error("the new master has not continued the stream of the move")
	}
}

// awaitPromotion connects again, because Sentinel closes all connections of the server that it promotes.
func (s *scene) awaitPromotion(sentinel, replica *redis) {
	sentinel.await(s, "+promoted-slave", 1)
	replica.conn = dial(s, replica.address)
}

func TestSourceFailsOver(t *testing.T) {
	need.Redis(t)
	t.Parallel()
	play(t, scenes{"the roles change": func(s *scene) {
		replica := s.addReplica()
		s.follow()
		s.source.do("FAILOVER", "TO", "127.0.0.1", replica.port)
		s.finishAt(replica)
		s.source.Kill()
		replica.Kill()
		s.move.expect(s, 0, "the move is complete")
	}}, scenes{"while the move is down": func(s *scene) {
		replica := s.addReplica()
		s.follow()
		s.move.Kill()
		s.source.do("SET", "last", 1)
		s.awaitKey(replica.conn, "last")
		s.source.Kill()
		replica.do("REPLICAOF", "NO", "ONE")
		s.start("--from", startRedis(s, s.program, "").address).expect(s, 1, "another move")
		s.follow("--from", replica.address)
		s.finishAt(replica)
	}, "the master dies under Sentinel": func(s *scene) {
		replica, sentinel := s.addReplica(), s.addSentinel()
		sentinel.do("SENTINEL", "MONITOR", "other", "127.0.0.1", startRedis(s, s.program, "").port, 1)
		s.start("--from", sentinel.address).expect(s, 1, "m, other", "--master")
		s.follow("--from", sentinel.address, "--master", "m")
		s.source.Kill()
		s.awaitPromotion(sentinel, replica)
		s.finishAt(replica)
	}, "the master stands still": func(s *scene) {
		replica, sentinel := s.addReplica(), s.addSentinel()
		s.follow("--from", sentinel.address)
		signal(s.T, s.source.child, syscall.SIGSTOP)
		s.awaitPromotion(sentinel, replica)
		s.finishAt(replica)
	}, "the old master is ahead": func(s *scene) {
		replica, sentinel := s.addReplica(), s.addSentinel()
		s.follow("--from", sentinel.address)
		replica.do("CONFIG", "SET", "masterauth", "wrong") // so it cannot connect again
		replica.do("CLIENT", "KILL", "TYPE", "master")
		s.source.do("SET", "dropped", 1)
		s.awaitKey(s.target, "dropped")
		s.source.Kill()
		s.awaitPromotion(sentinel, replica)
		s.finishAt(replica)
		s.move.await(s, "lacks the last", 1)
	}, "finish during SENTINEL FAILOVER": func(s *scene) {
		replica, sentinel := s.addReplica(), s.addSentinel()
		s.follow()
		sentinel.do("SENTINEL", "FAILOVER", "m")
		s.awaitPromotion(sentinel, replica)
		s.finishAt(replica)
	}})
}

func TestFinishHoldsAllServers(t *testing.T) {
	need.Redis(t)
	t.Parallel()
	play(t, scenes{"a promoted replica": func(s *scene) {
		replica := s.addReplica()
		s.follow()
		s.finish().expect(s, 0, "stop the replicas and the source")
		s.source.Kill()
		s.move.await(s, "stop "+replica.address, 1)
		replica.do("REPLICAOF", "NO", "ONE")
		if err := dial(s, replica.address).Send("SET", "late", "1"); err != nil {
			s.Fatal(err)
		}
		replica.awaitInfo("clients", "blocked_clients", "1")
		replica.do("CLIENT", "UNPAUSE")
		s.move.expect(s, 1, "after the cut-over", `"late"`)
	}}, scenes{"Sentinel stays calm": func(s *scene) {
		replica, sentinel := s.addReplica(), s.addSentinel()
		s.follow()
		s.finish().expect(s, 0, "stop the Sentinels")
		time.Sleep(12 * time.Second) // three times what Sentinel waits for a master
		if strings.Contains(sentinel.output(), "+sdown master") {
			s.Error("Sentinel takes the master for dead")
		}
		for _, r := range []*redis{sentinel, replica, s.source} {
			r.Kill()
		}
		s.move.expect(s, 0, "the move is complete")
	}, "a replica that cannot be paused": func(s *scene) {
		replica := s.addReplica()
		replica.do("CONFIG", "SET", "requirepass", "other")
		s.follow()
		s.finish().expect(s, 1, "cannot pause the replica "+replica.address, "--pause 0")
		s.source.do("SET", "free", 1)
		s.finish("--pause", "0").expect(s, 0)
	}, "two masters": func(s *scene) {
		replica := s.addReplica()
		s.follow()
		replica.do("REPLICAOF", "NO", "ONE")
		s.finish().expect(s, 1, "are both masters")
		replica.Kill()
		s.finish().expect(s, 0)
	}})
}

// addHiddenReplica starts a replica that the source lists at a port where nothing answers, as a managed service does.
func (s *scene) addHiddenReplica() (replica *redis, listed string) {
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		s.Fatal(err)
	}
	s.Cleanup(func() { silent.Close() })
	_, port, _ := net.SplitHostPort(silent.Addr().String())
	return s.addReplica("--replica-announce-port", port), silent.Addr().String()
}

func TestReplicaOutOfReach(t *testing.T) {
	need.Redis(t)
	t.Parallel()
	failsOver := func(rights string) func(*scene) {
		return func(s *scene) {
			replica, _ := s.addHiddenReplica()
			s.source.do("ACL", "SETUSER", "mover", "on", ">p", "~*", "&*", "+@all", rights)
			s.follow("--from", "redis://mover:p@"+s.source.address)
			s.finish().expect(s, 0, "safe to switch")
			replica.do("REPLICAOF", "NO", "ONE")
			_, outOfReach := freeAddress(s)
			s.source.do("REPLICAOF", "127.0.0.1", outOfReach)
			s.move.expect(s, 1, "writes that the move cannot see", "has failed over")
		}
	}
	play(t, scenes{"the move ends": func(s *scene) {
		_, listed := s.addHiddenReplica()
		s.follow()
		s.finish().expect(s, 0, "cannot reach the replica "+listed, "holds all writes", "safe to switch")
		s.source.Kill()
		s.move.expect(s, 0, "the move is complete")
	}, "a failover after the verdict": failsOver("+psync")}, scenes{"the same without PSYNC": failsOver("-psync")})
}
