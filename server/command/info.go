package command

import (
	"context"
	"fmt"
	"maps"
	"net"
	"os"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"time"

	"kvstore/cluster/vclock"
	"kvstore/resp"
	"kvstore/resp/listen"
	"kvstore/server/acl"
)

// infoCommand returns INFO. It is a Wait command, because counting keys involves other nodes.
func infoCommand() *Command {
	return &Command{
		Name: "info", Arity: -1, Flags: Loading | Stale, Since: "1.0.0", Categories: CatDangerous,
		Complexity: "O(1), and O(N) in the number of keys for the keyspace section",
		History:    []Change{{"7.0.0", "Accepts several sections."}},
		Tips:       []string{"nondeterministic_output", "request_policy:all_shards", "response_policy:special"},
		Summary:    "Returns information and statistics about the node.",
		Args:       []Arg{stringArg("section").optional().multiple()},
		Wait:       runInfo,
	}
}

// infoSection is a section of INFO. Clients find fields by Redis's names. A field of Redis without
// a meaning here is either a true constant or omitted.
type infoSection struct {
	name    string
	verbose bool // only in "all" and "everything"
	write   func(ctx context.Context, c *Ctx, w *infoWriter)
}

func infoSections() []infoSection {
	return []infoSection{
		{name: "server", write: infoServer},
		{name: "clients", write: infoClients},
		{name: "memory", write: infoMemory},
		{name: "persistence", write: infoPersistence},
		{name: "stats", write: infoStats},
		{name: "replication", write: infoReplication},
		{name: "cpu", write: infoCPU},
		{name: "modules", write: writeModules},
		{name: "commandstats", verbose: true, write: infoCommandStats},
		{name: "errorstats", write: infoErrorStats},
		{name: "cluster", write: infoCluster},
		{name: "ring", write: infoRing},
		{name: "quorum", write: infoQuorum},
		{name: "storage", write: infoStorage},
		{name: "repair", write: infoRepair},
		{name: "transfer", write: infoTransfer},
		{name: "keyspace", write: infoKeyspace},
	}
}

// infoWriter builds the text of INFO.
type infoWriter struct{ text []byte }

func (w *infoWriter) title(name string) {
	if len(w.text) > 0 {
		w.text = append(w.text, "\r\n"...)
	}
	w.text = append(w.text, "# "+strings.ToUpper(name[:1])+name[1:]+"\r\n"...)
}

// line writes a field. It removes line breaks, which would end the field.
func (w *infoWriter) line(name, value string) {
	w.text = append(w.text, name...)
	w.text = append(w.text, ':')
	w.text = append(w.text, printable([]byte(value))...)
	w.text = append(w.text, "\r\n"...)
}

func (w *infoWriter) number(name string, n int64) { w.line(name, strconv.FormatInt(n, 10)) }

func (w *infoWriter) flag(name string, yes bool) {
	if yes {
		w.number(name, 1)
	} else {
		w.number(name, 0)
	}
}

// either writes one of two words.
func (w *infoWriter) either(name string, isFirst bool, first, second string) {
	if isFirst {
		w.line(name, first)
	} else {
		w.line(name, second)
	}
}

// ratio writes a quotient with two decimals, and a unit.
func (w *infoWriter) ratio(name string, n, of int64, unit string) {
	w.line(name, fmt.Sprintf("%.2f%s", float64(n)/float64(max(of, 1)), unit))
}

// size writes a size twice: in bytes and in human-readable form.
func (w *infoWriter) size(name string, bytes int64) {
	w.number(name, bytes)
	w.line(name+"_human", humanSize(bytes))
}

func runInfo(ctx context.Context, c *Ctx) {
	var w infoWriter
	for _, s := range infoSections() {
		if s.included(c.Args[1:]) {
			w.title(s.name)
			s.write(ctx, c, &w)
			w.constants(s.name)
		}
	}
	c.Out = resp.AppendVerbatim(c.Out, c.Session.Proto, "txt", string(w.text))
}

// included reports whether INFO with these arguments includes the section.
func (s *infoSection) included(args [][]byte) bool {
	if len(args) == 0 {
		return !s.verbose
	}
	for _, a := range args {
		switch {
		case equalFold(a, "all"), equalFold(a, "everything"), equalFold(a, s.name):
			return true
		case equalFold(a, "default") && !s.verbose:
			return true
		}
	}
	return false
}

func infoServer(_ context.Context, c *Ctx, w *infoWriter) {
	info := &c.Env.Info
	now := time.Now()
	uptime := secondsSince(info.Started, now)
	w.line("redis_version", RedisVersion)
	w.line("redis_git_sha1", "00000000")
	w.number("redis_git_dirty", 0)
	w.line("redis_mode", c.either("standalone", "cluster"))
	w.line("kvstore_version", info.Version)
	w.line("os", runtime.GOOS+" "+runtime.GOARCH)
	w.number("arch_bits", strconv.IntSize)
	w.line("go_version", runtime.Version())
	w.number("process_id", int64(os.Getpid()))
	w.either("process_supervised", info.IsSupervised, "systemd", "no")
	w.either("multiplexing_api", runtime.GOOS == "linux", "epoll", "kqueue")
	w.line("run_id", info.RunID)
	w.line("tcp_port", c.port())
	w.number("server_time_usec", now.UnixMicro())
	w.number("uptime_in_seconds", uptime)
	w.number("uptime_in_days", uptime/(24*60*60))
	w.number("hz", Hz)
	w.number("configured_hz", Hz)
	w.number("lru_clock", now.Unix()%(1<<24))
	w.line("executable", info.Executable)
	w.line("config_file", info.ConfigFile)
	infoListeners(c, w)
	self := c.Env.Topology.Self()
	w.line("node_id", self.ID.String())
	w.line("node_name", self.Name)
	w.line("node_incarnation", incarnationText(vclock.Incarnation(self.Incarnation))) // in the format of VCLOCK INFO
}

// infoListeners writes a line for each kind of listener, with the number that Redis gives that kind.
func infoListeners(c *Ctx, w *infoWriter) {
	ofTCP := func(field, name, addrs string) {
		if list := listen.Split(addrs); len(list) > 0 {
			_, port, _ := net.SplitHostPort(list[0]) // config has checked it
			w.line(field, "name="+name+",bind="+strings.ReplaceAll(hostsOf(addrs), " ", ",bind=")+",port="+port)
		}
	}
	plain, secure := c.ownSetting("server.listen"), ""
	if c.ownSetting("server.tls_cert") != "" {
		plain, secure = c.ownSetting("server.listen_plain"), plain
	}
	ofTCP("listener0", "tcp", plain)
	if path := c.ownSetting("server.unixsocket"); path != "" {
		w.line("listener1", "name=unix,bind="+path)
	}
	ofTCP("listener2", "tls", secure)
}

func infoClients(_ context.Context, c *Ctx, w *infoWriter) {
	connected, blocked := c.Env.Clients.Count()
	w.number("connected_clients", int64(connected))
	w.number("cluster_connections", int64(connectedPeers(c.Env.Topology)))
	w.line("maxclients", c.ownSetting("server.maxclients"))
	input, output := c.Env.Clients.LargestBuffers()
	w.number("client_recent_max_input_buffer", int64(input))
	w.number("client_recent_max_output_buffer", int64(output))
	w.number("blocked_clients", int64(blocked))
	w.number("tracking_clients", int64(c.Env.Broker.TableStats().Clients))
	census := c.Env.Clients.Census()
	w.number("pubsub_clients", int64(census.Subscribers))
	w.number("watching_clients", int64(census.Watchers))
	w.number("total_watched_keys", int64(census.Watches))
	awaited, byGroups := c.Env.Broker.Hub.CountAwaited()
	w.number("total_blocking_keys", int64(awaited))
	w.number("total_blocking_keys_on_nokey", int64(byGroups)) // only the wait of XREADGROUP ends with its key
	if c.Env.Waits != nil {
		for _, wait := range c.Env.Waits() {
			w.number("clients_waiting_for_"+wait.For, int64(wait.Clients))
		}
	}
}

func connectedPeers(cluster Topology) int {
	n := 0
	for _, node := range cluster.Nodes() {
		if node.Connected && node.ID != cluster.Self().ID {
			n++
		}
	}
	return n
}

// infoPersistence reports that the log is always enabled. It reports loading only until the node is
// in a ring, because clients send no commands while a node is loading. The node reads its directory
// before it listens for clients. With a full disk it still serves reads, so it does not report
// loading then.
func infoPersistence(_ context.Context, c *Ctx, w *infoWriter) {
	w.flag("loading", c.Env.Topology.Ring() == nil)
	w.number("async_loading", 0)
	infoDump(c.Env, w)
	w.number("aof_enabled", 1)
	infoErasure(c.Env, w)
	w.either("aof_last_write_status", c.Env.Readiness.WriteError() == nil, "ok", "err")
}

func infoStats(_ context.Context, c *Ctx, w *infoWriter) {
	s := c.Env.Stats
	w.number("total_connections_received", s.Connections.Load())
	w.number("total_commands_processed", s.Processed.Load())
	w.number("instantaneous_ops_per_sec", s.Rate.Load())
	w.number("total_net_input_bytes", s.InputBytes.Load())
	w.number("total_net_output_bytes", s.OutputBytes.Load())
	w.ratio("instantaneous_input_kbps", s.InputRate.Load(), 1024, "")
	w.ratio("instantaneous_output_kbps", s.OutputRate.Load(), 1024, "")
	w.number("rejected_connections", s.Rejected.Load())
	w.number("expired_keys", c.Env.Keys.Expired()-s.ExpiredAtReset.Load())
	w.number("evicted_clients", s.Evicted.Load())
	w.number("evicted_keys", c.Env.cacheStats().Evicted)
	infoScriptStats(c.Env.Scripts.Stats(), w)
	w.number("keyspace_hits", s.Hits.Load())
	w.number("keyspace_misses", s.Misses.Load())
	infoPubSub(c, w)
	w.number("total_error_replies", s.Errors.Load())
	w.number("client_output_buffer_limit_disconnections", s.Overflowed.Load())
	denied := &c.Env.Users.Log
	w.number("acl_access_denied_auth", denied.Total(acl.DeniedAuth))
	w.number("acl_access_denied_cmd", denied.Total(acl.DeniedCommand))
	w.number("acl_access_denied_key", denied.Total(acl.DeniedKey))
	w.number("acl_access_denied_channel", denied.Total(acl.DeniedChannel))
	w.number("acl_access_denied_db", denied.Total(acl.DeniedDatabase))
}

// infoReplication reports a master without replicas, because no node follows another. The section
// ring describes the replication.
func infoReplication(_ context.Context, c *Ctx, w *infoWriter) {
	role := "master"
	if c.Env.Readiness.Serves() != nil { // load balancers and clients of Sentinel look for the master here
		role = "unavailable"
	}
	w.line("role", role)
	if c.Env.Readiness.IsLeaving() { // for load balancers; clients that are still routed here need a master
		w.number("stopping", 1)
	}
	w.number("connected_slaves", 0)
	w.line("master_failover_state", "no-failover")
	w.line("master_replid", strings.Repeat("0", 40))
	w.line("master_replid2", strings.Repeat("0", 40))
	w.number("master_repl_offset", 0)
	w.number("second_repl_offset", -1)
	w.number("repl_backlog_active", 0)
}

func infoCommandStats(_ context.Context, c *Ctx, w *infoWriter) {
	for i := range c.Env.Stats.Commands {
		s := &c.Env.Stats.Commands[i]
		calls, rejected, failed := s.Calls.Load(), s.Rejected.Load(), s.Failed.Load()
		if calls == 0 && rejected == 0 && failed == 0 {
			continue
		}
		micros := float64(s.Nanos.Load()) / 1000
		w.line("cmdstat_"+c.Env.Table.ByIndex(i).FullName(),
			fmt.Sprintf("calls=%d,usec=%.0f,usec_per_call=%.2f,rejected_calls=%d,failed_calls=%d",
				calls, micros, micros/float64(max(calls, 1)), rejected, failed))
	}
}

func infoErrorStats(_ context.Context, c *Ctx, w *infoWriter) {
	failures := c.Env.Stats.ErrorCounts()
	for _, code := range slices.Sorted(maps.Keys(failures)) {
		w.line("errorstat_"+code, "count="+strconv.FormatInt(failures[code], 10))
	}
}

func infoCluster(_ context.Context, c *Ctx, w *infoWriter) { w.flag("cluster_enabled", !c.single()) }

func infoRing(_ context.Context, c *Ctx, w *infoWriter) {
	r := c.Env.Topology.Ring()
	if r == nil {
		w.line("ring_state", "forming")
		return
	}
	w.line("ring_state", "ok")
	w.line("ring_cluster", r.ClusterName)
	w.line("ring_cluster_id", fmt.Sprintf("%016x", r.ClusterID))
	w.number("ring_epoch", int64(r.Epoch))
	w.line("ring_hash", fmt.Sprintf("%016x", r.Hash()))
	w.number("ring_partitions", int64(r.Q))
	w.number("ring_n", int64(r.N))
	w.number("ring_effective_n", int64(r.EffectiveN()))
	w.number("ring_members", int64(len(r.Members)))
	for i, n := range c.Env.Topology.Nodes() {
		w.line("ring_node"+strconv.Itoa(i), fmt.Sprintf("id=%s,name=%s,addr=%s,dc=%s,rack=%s,state=%s,partitions=%d,primary=%d,hints=%d,hint_bytes=%d,hints_dropped=%d",
			n.ID, n.Name, n.Client, n.DC, n.Rack, n.State, n.Partitions, n.PrimaryPartitions, n.Hints, n.HintBytes, n.HintsDropped))
	}
}

func infoQuorum(_ context.Context, c *Ctx, w *infoWriter) {
	n, l := c.Env.Requests.Replication()
	w.number("quorum_n", int64(n))
	w.line("quorum_r", l.R.String())
	w.line("quorum_w", l.W.String())
	w.line("quorum_mode", l.Mode.String())
	w.line("quorum_read_timeout", c.ownSetting("replication.read_timeout"))
	w.line("quorum_write_timeout", c.ownSetting("replication.write_timeout"))
}

func infoStorage(_ context.Context, c *Ctx, w *infoWriter) {
	w.line("storage_dir", c.Env.Info.Dir)
	if c.Env.Storage == nil {
		return
	}
	for _, kv := range c.Env.Storage() {
		w.line("storage_"+kv[0], kv[1])
	}
}

func infoRepair(_ context.Context, c *Ctx, w *infoWriter) {
	if c.Env.Repair == nil {
		return
	}
	for _, kv := range c.Env.Repair() {
		w.line("repair_"+kv[0], kv[1])
	}
}

func infoTransfer(_ context.Context, c *Ctx, w *infoWriter) {
	if c.Env.Transfer == nil {
		return
	}
	for _, kv := range c.Env.Transfer() {
		w.line("transfer_"+kv[0], kv[1])
	}
}
