package command

import (
	"cmp"
	"strings"
	"testing"
)

// scopes says whom the commands without keys concern. The manual marks each command with its scope. A name
// stands for those of its subcommands that no other scope has.
var scopes = map[string]string{
	"by `server.scope`":    "BGREWRITEAOF, CLIENT LIST, CLIENT KILL, CLIENT PAUSE, CLIENT UNPAUSE, CONFIG SET, MONITOR",
	"a client of any node": "CLIENT UNBLOCK, CLIENT TRACKING",
	"the cluster": "ACL, CLUSTER, DBSIZE, FLUSHALL, FLUSHDB, FUNCTION, KEYS, PSUBSCRIBE, PSYNC, " +
		"PUBLISH, PUBSUB, PUNSUBSCRIBE, RANDOMKEY, SCAN, SCRIPT, SUBSCRIBE, SWAPDB, " +
		"SYNC, UNSUBSCRIBE, VCLOCK SCAN",
	"the node": "ACL LOG, ACL SAVE, BGSAVE, COMMAND, CONFIG, HEALTH, INFO, " +
		"LASTSAVE, LATENCY, LOLWUT, MEMORY, MODULE, PING, REPLICAOF, ROLE, " +
		"SAVE, SHUTDOWN, SLAVEOF, SLOWLOG, TIME",
	"the connection": "ASKING, AUTH, CLIENT, DISCARD, ECHO, EXEC, HELLO, MULTI, QUIT, QUORUM, " +
		"READONLY, READWRITE, REPLCONF, RESET, SELECT, UNWATCH, VCLOCK COMPARE, WAIT, " +
		"WAITAOF",
}

// scopesByName returns the scopes by the names of commands, in the notation of COMMAND LIST.
func scopesByName() map[string]string {
	byName := map[string]string{}
	for scope, names := range scopes {
		for name := range strings.SplitSeq(names, ", ") {
			byName[strings.ToLower(strings.Replace(name, " ", "|", 1))] = scope
		}
	}
	return byName
}

// scope returns the scope of a command without keys, and nothing for any other.
func (c *Command) scope(byName map[string]string) string {
	if len(c.KeySpecs) > 0 {
		return ""
	}
	container, _, _ := strings.Cut(c.fullName, "|")
	return cmp.Or(byName[c.fullName], byName[container])
}

// The author of a command without keys has to decide what it means behind a load balancer.
func TestEachCommandWithoutKeysHasAScope(t *testing.T) {
	table, byName := NewTable(), scopesByName()
	for name := range byName {
		if !table.has(name) {
			t.Errorf("%s is no command", name)
		}
	}
	for _, cmd := range table.all {
		needsScope := len(cmd.KeySpecs) == 0 && cmd.hasImplementation() && cmd.Name != "help"
		if needsScope && cmd.scope(byName) == "" {
			t.Errorf("scopes lacks %s", cmd.fullName)
		}
		own := byName[cmd.fullName]
		if strings.HasPrefix(cmd.fullName, "client|") && (cmd.Spread != nil) != (own != "") {
			t.Errorf("%s has the scope %q, and reaches other nodes: %v", cmd.fullName, own, cmd.Spread != nil)
		}
	}
}
