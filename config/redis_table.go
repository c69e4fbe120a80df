package config

import (
	"slices"
	"strings"
)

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
		"daemonize":               {harmless: []string{"no"}, why: "kvstore stays in the foreground; add --daemonize no, run it as a service, and use log.file"},
		"unixsocketgroup":         {harmless: []string{""}, why: "the socket gets the group of the process or of its directory; see server.unixsocket_mode"},
		"sentinel":                {why: "a node answers as a Sentinel on sentinel.listen, for sentinel.names"},
		"preload-file":            {harmless: []string{""}, why: "a node loads no file of Redis at its start; use kvstore import"},
		"rdma-port":               {harmless: []string{"0"}, why: "kvstore has no RDMA; see server.listen"},
		"gopher-enabled":          {harmless: []string{"no"}, why: "kvstore speaks only the protocol of Redis on server.listen"},
		"tls-auth-clients-user":   {harmless: []string{"off"}, withTLS: true, why: "a certificate names no user; clients log in with a password (server.users)"},
		"lua-enable-insecure-api": {harmless: []string{"no"}, why: "scripts cannot leave their sandbox; remove the line if they need no getfenv, setfenv or newproxy"},
		"tls-expected-peer-name":  {harmless: []string{""}, why: "kvstore would admit nodes with other names; remove the line if cluster.secret suffices"},
		"tls-key-file-pass":       {harmless: []string{""}, withTLS: true, why: "server.tls_key must not be encrypted"},
	}
}

// combined are the directives that FromRedis reads together with others.
var combined = strings.Fields(`include port tls-port bind user acl-pubsub-default maxmemory client-output-buffer-limit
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

// ignored are the directives of Redis 6 to 8.10 and Valkey 9.1 that have no meaning here: persistence,
// replication, encodings and tuning. None of them restricts access. lacking comes first.
//
// appendfsync is ignored because every stock file has everysec, which would weaken storage.fsync without anyone's choice.
//
// A final * stands for any text. Only families that govern no data have one, because it also hides a misspelt name.
var ignored = strings.Fields(`
	save appendonly appendfsync appendfilename appenddirname dbfilename aof-disable-auto-gc aof-load-broken aof-load-broken-max-size
	aof-load-corrupt-tail-max-size aof-load-truncated aof-rewrite-cpulist aof-rewrite-incremental-fsync aof-timestamp-enabled
	aof-use-rdb-preamble aof_rewrite_cpulist auto-aof-rewrite-min-size auto-aof-rewrite-percentage no-appendfsync-on-rewrite
	rdb-del-sync-files rdb-key-save-delay rdb-save-incremental-fsync rdb-version-check rdbchecksum rdbcompression
	stop-writes-on-bgsave-error backupdirname backup-sealed-ttl

	repl-backlog-size repl-backlog-ttl repl-disable-tcp-nodelay repl-diskless-load repl-diskless-sync repl-diskless-sync-delay
	repl-diskless-sync-max-replicas repl-mptcp repl-ping-replica-period repl-ping-slave-period repl-rdb-channel repl-timeout
	replica-full-sync-buffer-limit replica-ignore-disk-write-errors replica-ignore-maxmemory replica-lazy-flush replica-read-only
	replica-serve-stale-data slave-ignore-maxmemory slave-lazy-flush slave-read-only slave-serve-stale-data masterauth masteruser
	primaryauth primaryuser min-replicas-max-lag min-slaves-max-lag dual-channel-replication-enabled repl-compression
	repl-compression-max-latency

	cluster-allow-pubsubshard-when-down cluster-allow-reads-when-down cluster-allow-replica-migration cluster-announce-bus-port
	cluster-announce-human-nodename cluster-blacklist-ttl cluster-compatibility-sample-ratio cluster-config-file
	cluster-config-save-behavior cluster-databases cluster-link-sendbuf-limit cluster-manual-failover-timeout
	cluster-message-gossip-perc cluster-migration-barrier cluster-node-timeout cluster-ping-interval cluster-port
	cluster-replica-no-failover cluster-replica-validity-factor cluster-require-full-coverage cluster-slave-no-failover
	cluster-slave-validity-factor cluster-slot-migration-handoff-max-lag-bytes cluster-slot-migration-log-max-len
	cluster-slot-migration-max-archived-tasks cluster-slot-migration-sync-buffer-drain-timeout
	cluster-slot-migration-write-pause-timeout cluster-slot-stats-enabled slot-migration-max-failover-repl-bytes availability-zone
	import-mode propagation-error-behavior lua-replicate-commands

	hash-max-* list-max-* list-compress-depth set-max-* zset-max-* hll-* stream-idmp-duration stream-idmp-maxsize
	stream-node-max-bytes stream-node-max-entries array-* vset-* hash-seed sanitize-dump-payload
	hash-min-template-entries hash-rdb-load-min-template-entries hash-rdb-load-max-template-entries
	hash-rdb-load-template-disassembly-threshold
	cf-bucket-size cf-initial-size cf-expansion-factor cf-max-expansions cf-max-iterations search-* ts-*

	active-defrag-* active-expire-effort activedefrag activerehashing lazyfree-lazy-eviction lazyfree-lazy-expire
	lazyfree-lazy-server-del lazyfree-lazy-user-del lazyfree-lazy-user-flush lfu-decay-time lfu-log-factor maxmemory-clients
	maxmemory-eviction-tenacity maxmemory-samples jemalloc-* hz dynamic-hz io-threads* lookahead prefetch-* key-load-delay
	key-memory-histograms loading-process-events-interval-bytes

	tcp-backlog tcp-keepalive mptcp socket-mark-id bind-source-addr max-new-* client-query-buffer-limit rdma-bind
	rdma-completion-vector rdma-rx-size

	pidfile supervised syslog-* always-show-logo set-proc-title proc-title-template locale-collate log-format log-timestamp-format

	crash-* use-exit-on-panic watchdog-period ignore-warnings extended-redis-compatibility shutdown-on-sigint shutdown-on-sigterm
	shutdown-timeout

	oom-score-adj* disable-thp server-cpulist server_cpulist bio-cpulist bio_cpulist bgsave-cpulist bgsave_cpulist latency-*
	commandlog-* slowlog-entry-*

	enable-debug-command enable-module-command enable-protected-configs

	tls-client-cert-file tls-client-key-file tls-client-key-file-pass tls-dh-params-file tls-prefer-server-ciphers
	tls-session-cache-size tls-session-cache-timeout tls-session-caching tls-auto-reload-interval`)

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
