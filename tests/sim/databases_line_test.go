package sim

import (
	"testing"
	"time"

	"github.com/tidwall/redcon"
)

const crossesLine = "ERR database 252 is sloppy and the others are strict"

func onThreeWith(profile func(*Config)) func(*Config) {
	return func(c *Config) { c.Machines, c.Members = 3, 3; profile(c) }
}

// Work that would use both kinds of databases gets an error, and writes nothing.
func TestNothingCrossesTheLine(t *testing.T) {
	inSeriesScene(t, onThreeWith(withRedis), func(s manyKeys) {
		for _, way := range [][2]string{{"0", "252"}, {"252", "0"}} {
			here, there := way[0], way[1]
			s.expect("flushall -> OK", "select "+here+" -> OK", "set k v -> OK",
				"move k "+there+" -> "+crossesLine,
				"copy k copy db "+there+" -> "+crossesLine,
				"swapdb 0 252 -> "+crossesLine,
				"quorum call - all move k "+there+" -> "+crossesLine,
				"multi -> OK", "set a 1 -> QUEUED", "select "+there+" -> "+crossesLine, "set b 1 -> QUEUED", "exec -> EXECABORT",
				"multi -> OK", "set a 1 -> QUEUED", "move k "+there+" -> "+crossesLine, "exec -> EXECABORT",
				`eval "redis.call('set', 'a', 1) redis.call('select', `+there+`) redis.call('set', 'b', 1)" 0 -> `+crossesLine,
				`eval "redis.call('set', 'a', 1) pcall(redis.pcall, 'move', 'k', `+there+`) return 1" 0 -> `+crossesLine,
				"multi -> OK", "set a 1 -> QUEUED", `eval "redis.call('select', `+there+`)" 0 -> QUEUED`, "exec -> "+crossesLine,
				"dbsize -> 1", "watch k -> OK", "select "+there+" -> OK", "multi -> OK", "set b 1 -> QUEUED", "exec -> EXECABORT",
				"dbsize -> 0")
		}
		s.expect("set k v -> OK", "move k 1 -> 1", "swapdb 0 1 -> OK", "multi -> OK", "select 1 -> QUEUED", "exec -> ", "select 16 -> ERR DB index")
	})
}

// With dynamo, carts can go to database 252 before a move.
func TestDynamoHasNoLine(t *testing.T) {
	inSeriesScene(t, onThreeWith(withDynamo), func(s manyKeys) {
		s.expect("set cart apples -> OK", "move cart 252 -> 1", "select 252 -> OK", "quorum strict get cart -> apples")
	})
}

func TestTransactionFromBeforeAMoveCannotCrossTheLine(t *testing.T) {
	inSeriesScene(t, onThreeWith(withDynamo), func(s manyKeys) {
		s.expect("multi -> OK", "set a 1 -> QUEUED", "select 252 -> QUEUED", "set b 1 -> QUEUED")
		s.beginMove(0)
		s.await(time.Minute, "the end of the move", s.isMovedFor(0))
		s.expect("exec -> EXECABORT", "dbsize -> 0", "select 252 -> OK", "dbsize -> 0")
	})
}

func TestQuorumShowsWhatApplies(t *testing.T) {
	inSeriesScene(t, onThreeWith(withRedis), func(s manyKeys) {
		shows := func(w, mode string) {
			t.Helper()
			var fields []string
			s.l.do("quorum").ForEach(func(r redcon.RESP) bool { fields = append(fields, r.String()); return true })
			if fields[3] != "one" || fields[5] != w || fields[7] != mode {
				t.Errorf("QUORUM shows %v, want r one, w %s and mode %s", fields, w, mode)
			}
		}
		s.expect("quorum set r one w one -> OK", "quorum set sloppy -> ERR this database is strict: SELECT 252")
		shows("quorum", "strict")
		s.expect("select 252 -> OK", "quorum set strict -> ERR database 252 is sloppy", "quorum strict get k -> ERR database 252 is sloppy",
			"quorum set sloppy -> OK", "quorum linearizable -> 0")
		shows("one", "sloppy")
		s.expect("select 0 -> OK", "quorum set w all -> OK")
		shows("all", "strict")
		s.expect("quorum set r quorum w local_one -> OK", "quorum linearizable -> 1")
	})
}

// A strict prefix holds in the strict databases only.
func TestPrefixLeavesTheSloppyDatabaseSloppy(t *testing.T) {
	inSeriesScene(t, func(c *Config) { onThreeWith(withRedis)(c); c.StrictPrefixes = []string{"lock:"} }, func(s manyKeys) {
		s.expect("select 252 -> OK", "set lock:a 1 -> OK", "multi -> OK", "incr lock:a -> QUEUED", "incr b -> QUEUED", "exec -> ")
		s.isolate(0)
		s.expect("quorum set r one w one -> OK", "incr lock:a -> 3", "incr b -> 2", "get lock:a -> 3")
	})
}
