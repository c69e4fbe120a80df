package config

import (
	"errors"
	"math"
	"slices"
	"strconv"
	"strings"
)

// translation says which setting takes the one value of a directive.
type translation struct {
	key     string
	convert func(string) (string, error) // nil keeps the value
}

func translations() map[string]translation {
	oneOf := func(pairs ...string) func(string) (string, error) {
		return func(value string) (string, error) {
			var allowed []string
			for pair := range slices.Chunk(pairs, 2) {
				if allowed = append(allowed, pair[0]); strings.EqualFold(value, pair[0]) {
					return pair[1], nil
				}
			}
			return "", errors.New("want one of " + strings.Join(allowed, ", "))
		}
	}
	unit := func(name string) func(string) (string, error) {
		return func(value string) (string, error) {
			if _, err := strconv.Atoi(value); err != nil {
				return "", errors.New("not a whole number")
			}
			return value + name, nil
		}
	}
	return map[string]translation{
		"requirepass":             {"server.requirepass", nil},
		"databases":               {"server.databases", nil},
		"aclfile":                 {"server.users_file", nil},
		"dir":                     {"storage.dir", storageDir},
		"appendfsync":             {"storage.fsync", oneOf("always", "always", "everysec", "everysec", "no", "never")},
		"maxclients":              {"server.maxclients", nil},
		"timeout":                 {"server.timeout", unit("s")},
		"logfile":                 {"log.file", nil},
		"loglevel":                {"log.level", oneOf("debug", "debug", "verbose", "info", "notice", "info", "warning", "warn", "nothing", "error")},
		"protected-mode":          {"server.protected_mode", oneOf("yes", "yes", "no", "no")},
		"notify-keyspace-events":  {"server.notify_keyspace_events", nil},
		"cluster-enabled":         {"server.appear", oneOf("yes", "cluster", "no", "single")},
		"cluster-announce-ip":     {"server.announce", nil},
		"unixsocket":              {"server.unixsocket", nil},
		"unixsocketperm":          {"server.unixsocket_mode", nil},
		"tls-cert-file":           {"server.tls_cert", nil},
		"tls-key-file":            {"server.tls_key", nil},
		"acllog-max-len":          {"server.acl_log", nil},
		"slowlog-max-len":         {"server.slow_log", nil},
		"tracking-table-max-keys": {"server.tracking_max_keys", nil},
		"slowlog-log-slower-than": {"server.slow_command", func(value string) (string, error) {
			switch {
			case strings.HasPrefix(value, "-"):
				return "0s", nil
			case value == "0":
				return "1ns", nil
			}
			return unit("us")(value)
		}},
		"proto-max-bulk-len": {"server.max_value", func(value string) (string, error) {
			n, err := parseMemory(value)
			return min(n, 512*MiB).String(), err
		}},
	}
}

// parseMemory reads a size of Redis, in which 1g is 10^9 bytes and 1gb is 2^30.
func parseMemory(text string) (ByteSize, error) {
	number := strings.TrimRight(strings.ToLower(text), "kmgb")
	factor := map[string]ByteSize{"": 1, "b": 1, "k": 1e3, "kb": KiB, "m": 1e6, "mb": MiB, "g": 1e9, "gb": GiB}[strings.ToLower(text)[len(number):]]
	n, err := strconv.ParseUint(number, 10, 63)
	if err != nil || factor == 0 || n > uint64(math.MaxInt64/factor) {
		return 0, errors.New("not a size such as 100mb or 1gb")
	}
	return ByteSize(n) * factor, nil
}

// refusal describes a directive that kvstore cannot honour.
type refusal struct {
	harmless []string // values, in lower case, with which it has no effect
	why      string
	withTLS  bool // it has an effect only with tls-port
}

func refusals() map[string]refusal {
	replica := refusal{harmless: []string{"", "no one"}, why: "kvstore has no replicas of a master; nodes join with cluster.join, and kvstore move takes the data of a Redis"}
	ciphers := refusal{withTLS: true, why: "with server.tls_cert kvstore offers the ciphers of Go; remove the line if they suffice"}
	return map[string]refusal{
		"replicaof": replica, "slaveof": replica,
		"tls-ciphers": ciphers, "tls-ciphersuites": ciphers,
		"daemonize":             {harmless: []string{"no"}, why: "kvstore stays in the foreground; add --daemonize no, run it as a service, and use log.file"},
		"unixsocketgroup":       {harmless: []string{""}, why: "the socket gets the group of the process or of its directory; see server.unixsocket_mode"},
		"sentinel":              {why: "a node answers as a Sentinel on sentinel.listen, for sentinel.names"},
		"rdma-port":             {harmless: []string{"0"}, why: "kvstore has no RDMA; see server.listen"},
		"gopher-enabled":        {harmless: []string{"no"}, why: "kvstore speaks only the protocol of Redis on server.listen"},
		"tls-auth-clients-user": {harmless: []string{"off"}, withTLS: true, why: "a certificate names no user; clients log in with a password (server.users)"},
		"tls-key-file-pass":     {harmless: []string{""}, withTLS: true, why: "server.tls_key must not be encrypted"},
	}
}

// combined are the directives that FromRedis reads together with others.
var combined = strings.Fields(`include port tls-port bind user acl-pubsub-default maxmemory maxmemory-policy
	rename-command loadmodule min-replicas-to-write min-slaves-to-write tls-auth-clients tls-protocols`)

// derivedFrom are the directives that deriveAll reads.
var derivedFrom = strings.Fields(`
	tls-cluster tls-replication tls-ca-cert-file tls-ca-cert-dir hide-user-data-from-log replica-priority slave-priority replica-announced
	cluster-announce-hostname cluster-preferred-endpoint-type cluster-announce-port cluster-announce-tls-port
	cluster-announce-client-ipv4 cluster-announce-client-ipv6 cluster-announce-client-port cluster-announce-client-tls-port
	replica-announce-ip replica-announce-port slave-announce-ip slave-announce-port lua-time-limit busy-reply-threshold`)

// lacking returns the directives that bear on secrecy, durability or addresses, and whose meaning cannot be
// had. A node starts with them, and warns.
func lacking() map[string]refusal {
	unless := func(why string, harmless ...string) refusal { return refusal{harmless: harmless, why: why} }
	priority := unless("the master is the node that has served longest; only 0 counts (sentinel.as_master)", "0", "100")
	return map[string]refusal{
		"replica-priority": priority, "slave-priority": priority,
		"cluster-preferred-endpoint-type": unless("a node always announces an address (server.announce)", "ip", "hostname"),
		"cluster-port":                    unless("nodes meet at cluster.gossip and cluster.rpc", "0"),
		"cluster-announce-bus-port":       unless("nodes announce cluster.announce_gossip and cluster.announce_rpc", "0"),
		"bind-source-addr":                unless("the routes of the machine choose the source address", ""),
		"socket-mark-id":                  unless("sockets get no mark, so rules of a firewall must name their ports", "0"),
		"aof-load-truncated":              unless("a node starts without the torn end of its log", "yes"),
		"tls-client-cert-file":            unless("a node shows other nodes tls-cert-file (cluster.tls_cert)", ""),
		"tls-session-caching":             {harmless: []string{"yes"}, withTLS: true, why: "clients can resume sessions by tickets"},
	}
}

// ignored are the directives of Redis 6 to 8.8 and Valkey 9.1 that have no meaning here: persistence,
// replication, encodings and tuning. A final * stands for any text. None of them restricts access. lacking
// and derivedFrom come first.
var ignored = strings.Fields(`
	save appendonly appendfilename appenddirname dbfilename aof-* aof_* auto-aof-* no-appendfsync-on-rewrite rdb* stop-writes-on-bgsave-error
	repl-* replica-* slave-* masterauth masteruser primaryauth primaryuser min-replicas-max-lag min-slaves-max-lag dual-channel-replication-enabled
	cluster-* slot-migration-* availability-zone import-mode propagation-error-behavior lua-replicate-commands
	hash-max-* list-max-* list-compress-depth set-max-* zset-max-* hll-* stream-* array-* vset-* hash-seed sanitize-dump-payload
	active-* activedefrag activerehashing lazyfree-* lfu-* maxmemory-* jemalloc-* hz dynamic-hz io-threads* lookahead prefetch-* key-*
	tcp-backlog tcp-keepalive mptcp socket-mark-id bind-source-addr max-new-* client-output-buffer-limit client-query-buffer-limit rdma-*
	pidfile supervised syslog-* always-show-logo set-proc-title proc-title-template locale-collate log-format log-timestamp-format
	crash-* use-exit-on-panic watchdog-period ignore-warnings extended-redis-compatibility shutdown-*
	oom-score-adj* disable-thp server-cpulist server_cpulist bio-cpulist bio_cpulist bgsave-cpulist bgsave_cpulist latency-* commandlog-* slowlog-entry-*
	enable-debug-command enable-module-command enable-protected-configs
	tls-ca-cert-* tls-client-* tls-dh-params-file tls-prefer-server-ciphers tls-session-* tls-auto-reload-interval`)

func isIgnored(name string) bool {
	return slices.ContainsFunc(ignored, func(pattern string) bool {
		prefix, open := strings.CutSuffix(pattern, "*")
		return name == pattern || open && strings.HasPrefix(name, prefix)
	})
}

func isDirective(name string) bool {
	_, refused := refusals()[name]
	isRead := translations()[name].key != "" || slices.Contains(combined, name) || slices.Contains(derivedFrom, name)
	return !strings.Contains(name, ".") && (refused || isRead || isIgnored(name))
}

// hasSecret reports whether the arguments of a directive may have a password.
func hasSecret(name string) bool {
	return name == "user" || name == "sentinel" || name == "rename-command" || strings.HasSuffix(name, "pass") || strings.HasSuffix(name, "auth")
}
