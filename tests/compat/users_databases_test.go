package compat

import (
	"os"
	"strings"
	"testing"

	"kvstore/tests/lab"
	"kvstore/tests/need"
	"kvstore/tests/process"
)

const (
	noDatabase         = "-NOPERM No permissions to access database"
	noDatabaseInScript = "-ERR ACL failure in script: No permissions to access database"
)

// waysToADatabase has commands of a new connection whose user has the databases 1 and 2, and a part of the last reply.
var waysToADatabase = [][2]string{
	{"GET foreign", noDatabase},
	{"MSET foreign 1 b 2", noDatabase},
	{"BLPOP list 1", noDatabase},
	{"XREAD STREAMS s 0", noDatabase},
	{"WATCH foreign", noDatabase},
	{"MEMORY USAGE foreign", noDatabase},
	{"SORT list GET *", noDatabase},
	{"KEYS *", noDatabase},
	{"SCAN 0", noDatabase},
	{"RANDOMKEY", noDatabase},
	{"DBSIZE", noDatabase},
	{"FLUSHDB", noDatabase},
	{"EVAL return(1) 0", noDatabase},
	{"FCALL peek 0", noDatabase},
	{"MULTI; GET foreign", noDatabase},
	{"MULTI; SELECT 1; DISCARD; GET foreign", noDatabase},
	{"MULTI; SELECT x; GET foreign", noDatabase},
	{"SELECT 1; RESET; AUTH shop any; GET foreign", noDatabase},
	{"SELECT 1; SELECT 0", noDatabase},
	{"SELECT 1; SELECT 00", "-ERR value is not an integer"},
	{"SELECT 1; SELECT 99", "-ERR DB index is out of range"},
	{"SELECT 1; MOVE own 0", noDatabase},
	{"SELECT 1; COPY own foreign DB 0 REPLACE", noDatabase},
	{"SELECT 1; SWAPDB 0 1", noDatabase},
	{"SELECT 1; SWAPDB 1 0", noDatabase},
	{"SELECT 1; SWAPDB 0 x", "-ERR invalid second DB index"},
	{"SELECT 1; FLUSHALL", noDatabase},
	{"SELECT 1; MULTI; SELECT 0; DEL foreign; EXEC", "-EXECABORT"},
	{"SELECT 1; MULTI; FLUSHALL; EXEC", "-EXECABORT"},
	{"SELECT 1; EVAL redis.call('SELECT',0) 1 own", noDatabaseInScript},
	{"SELECT 1; EVAL redis.call('MOVE','own',0) 0", noDatabaseInScript},
	{"SELECT 1; EVAL redis.call('COPY','own','new','DB',0) 0", noDatabaseInScript},
	{"SELECT 1; EVAL redis.call('SWAPDB',0,1) 0", noDatabaseInScript},
	{"SELECT 1; EVAL redis.call('FLUSHALL') 0", noDatabaseInScript},
	{"SELECT 1; EVAL return(redis.acl_check_cmd('SELECT',0)) 0", "(nil)"},
	{"SELECT 1; MULTI; EVAL redis.call('SELECT',0) 0; EXEC", noDatabaseInScript},
	{"SELECT 1; FCALL peek 0", noDatabaseInScript},

	{"PING", "PONG"},
	{"SPUBLISH news text", "0"},
	{"SWAPDB 1 2", "OK"},
	{"MULTI; SELECT 1; SET own 1; MOVE own 2; SELECT 2; GETDEL own; EXEC", "[OK OK 1 OK 1]"},
	{"SELECT 1; EVAL return(redis.call('SELECT',2)) 0", "OK"},
	{"SELECT 2; FLUSHDB", "OK"},

	{"ACL DRYRUN shop get k", "User shop has no permissions to access database get"},
	{"ACL DRYRUN shop SWAPDB 1 4", "User shop has no permissions to access database 4"},
	{"SELECT 3; ACL LOG 1", "reason database context toplevel object 3"},
	{"ACL GETUSER shop", "channels &* databases db=1,2 selectors"},
	{"ACL SETUSER x db=1 DB=4,3,3; ACL LIST", "resetchannels db=3,4 -@all"},
	{"ACL SETUSER x resetdbs; ACL LIST", "resetchannels resetdbs -@all"},
	{"ACL GETUSER x", "databases  selectors"},
	{"ACL SETUSER x db=1,", "modifier 'db=1,': Syntax error"},
	{"ACL SETUSER x db=-1", "The provided database ID is out of range"},
	{"ACL SETUSER x on nopass ~* +@all alldbs; AUTH x any; GET foreign", "data"},
	{"AUTH x any; ACL SETUSER x db=1; GET foreign", noDatabase},
	{"ACL SETUSER x (db=0 ~* +get); AUTH x any; GET foreign", "data"},
	{"AUTH x any; DEL foreign", "no permissions to run the 'del' command"},
	{"ACL SETUSER x reset on nopass ~* +@all; AUTH x any; DBSIZE", "1"},
}

// furtherWays are those that Valkey lacks, or leaves open.
var furtherWays = [][2]string{
	{"MOVE foreign 1", noDatabase},
	{"COPY foreign own DB 1", noDatabase},
	{"SELECT 1; COPY own foreign REPLACE DB 0", noDatabase},
	{"SELECT 1; COPY own new DB 1 DB 0", noDatabase},
	{"CLUSTER GETKEYSINSLOT 0 1", noDatabase},
	{"CLUSTER COUNTKEYSINSLOT 0", noDatabase},
	{"JSON.GET foreign", noDatabase},
	{"VCLOCK GET foreign", noDatabase},
	{"QUORUM STRICT GET foreign", noDatabase},
	{"QUORUM CALL R 1 GET foreign", noDatabase},
	{"SELECT 1; QUORUM STRICT MOVE own 0", noDatabase},
}

func tryWays(t *testing.T, address string, ways [][2]string) {
	t.Helper()
	admin := process.Dial(t, address)
	admin.Expect("ACL SETUSER shop on nopass ~* &* +@all db=1,2", "OK")
	admin.Expect("SET foreign data", "OK")
	admin.Do("FUNCTION", "LOAD", "#!lua name=l\nredis.register_function('peek', function() redis.call('SELECT', 0) end)")
	for _, way := range ways {
		c, commands, reply := process.Dial(t, address), strings.Split("AUTH shop any; "+way[0], "; "), ""
		c.Send(commands...)
		for range commands {
			reply = c.Next()
		}
		if !strings.Contains(reply, way[1]) {
			t.Errorf("%s: got %s, want %s", way[0], reply, way[1])
		}
	}
	admin.Expect("KEYS *", "[foreign]")
	admin.Expect("GET foreign", "data")
}

// If KVTEST_VALKEY names valkey-server 9.1, as in CI, that has to agree with the table.
func TestNoWayLeadsToAnotherDatabase(t *testing.T) {
	need.Long(t)
	t.Parallel()
	for _, n := range process.Cluster(t, 2) { // the leader, and a node that forwards
		process.Dial(t, n.Client).Do("ACL", "DELUSER", "x")
		tryWays(t, n.Client, waysToADatabase)
		tryWays(t, n.Client, furtherWays)
	}
	if program := os.Getenv("KVTEST_VALKEY"); program != "" {
		address := process.FreeAddress(t)
		valkey := &lab.Server{Name: "valkey", Dir: t.TempDir(), Command: lab.RedisCommand(program, address)}
		if err := valkey.Start(); err != nil {
			t.Fatal(err)
		}
		defer valkey.Kill()
		process.Await(t, func() bool {
			c, err := process.TryDial(t, address)
			return err == nil && c.Close() == nil
		}, func() string { return "Valkey does not listen" })
		tryWays(t, address, waysToADatabase)
	}
}
