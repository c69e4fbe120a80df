package config

import (
	"cmp"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"kvstore/resp/listen"
)

// Redis is what directives mean for a node.
type Redis struct {
	// Defaults come before all other settings, File after those of a TOML file, and Flags after the environment.
	Defaults, File, Flags []Setting
	Ignored               []string // names of directives
	files                 []string // in which Redis keeps its data
	dir, dumpName         string
	users                 map[string]string
	allChannels           bool   // acl-pubsub-default
	minReplicas           string // the origin of min-replicas-to-write
	derived               []derived
	withoutPort           []Directive // they restrict the TLS of clients, and tls-port is missing
	warnings              []string
}

// translator turns directives into settings.
type translator struct {
	Redis
	last     map[string]Directive // the last one of a name counts
	mistakes Errors
}

// FromRedis translates directives. own are the settings of other sources that flags override.
func FromRedis(directives []Directive, own []Setting) (Redis, error) {
	t := &translator{last: map[string]Directive{}}
	t.Defaults = []Setting{{"server.appear", "single", asRedis}}
	for _, d := range directives {
		t.last[d.Name] = d
	}
	for _, d := range directives {
		if t.last[d.Name].Origin == d.Origin && (d.Origin[0] != '-' || slices.Equal(t.last[d.Name].Args, d.Args)) {
			t.translate(d)
		}
	}
	t.listeners(own)
	t.addUsers(directives)
	t.readMaxmemory()
	t.readRepeated(directives)
	t.readMinReplicas()
	t.deriveAll()
	t.dir, t.dumpName = t.value("dir", ""), t.value("dbfilename", "")
	if t.files = []string{t.value("dbfilename", "dump.rdb")}; strings.EqualFold(t.value("appendonly", "no"), "yes") {
		t.files = append([]string{t.value("appenddirname", "appendonlydir"), t.value("appendfilename", "appendonly.aof")}, t.files...)
	}
	return t.Redis, t.mistakes.orNil()
}

// value returns the argument of a directive, or its default.
func (t *translator) value(name, otherwise string) string {
	if d, ok := t.last[name]; ok {
		return strings.Join(d.Args, " ")
	}
	return otherwise
}

func (t *translator) refuse(d Directive, why string) {
	e := &Error{Key: d.Name, Origin: d.Origin, Problem: why}
	if !hasSecret(d.Name) && isDirective(d.Name) {
		e.Key = joinWords(append([]string{d.Name}, d.Args...))
	}
	t.mistakes = append(t.mistakes, e)
}

func (t *translator) set(d Directive, key, value string) {
	list := &t.File
	if strings.HasPrefix(d.Origin, "--") {
		list = &t.Flags
	}
	*list = append(*list, Setting{key, value, d.Origin})
}

func (t *translator) usesTLS() bool { return t.value("tls-port", "0") != "0" }

// applies reports whether a directive has the effect that r is about.
func (t *translator) applies(r refusal, d Directive) bool {
	matters := r.why != "" && (!r.withTLS || t.usesTLS())
	return matters && !slices.Contains(r.harmless, strings.ToLower(strings.Join(d.Args, " ")))
}

func (t *translator) translate(d Directive) {
	to := translations()[d.Name]
	switch refusal, lack := refusals()[d.Name], lacking()[d.Name]; {
	case t.applies(refusal, d):
		t.refuse(d, refusal.why)
	case t.applies(lack, d):
		t.warn(d, lack.why)
	case slices.Contains(combined, d.Name), slices.Contains(derivedFrom, d.Name):
	case !isDirective(d.Name):
		t.refuse(d, "unknown directive; kvstore help config lists the settings of kvstore")
	case to.key == "" || strings.HasPrefix(d.Name, "tls-") && !t.usesTLS():
		t.Ignored = append(t.Ignored, d.Name)
	case len(d.Args) != 1:
		t.refuse(d, "want one value for "+to.key+"; quote a value with spaces, and give a comment a line of its own")
	case d.Name == "unixsocket" || strings.HasSuffix(d.Name, "file"):
		t.set(d, to.key, within(t.value("dir", ""), d.Args[0]))
	default:
		value, err := to.value(d.Args[0])
		if t.set(d, to.key, value); err != nil {
			t.refuse(d, err.Error()+" for "+to.key)
		}
	}
}

// listeners makes server.listen of port, tls-port and bind. What they leave open comes from the node's own
// server.listen, or else from the defaults of Redis.
func (t *translator) listeners(own []Setting) {
	hosts, port, hasOwn := []string{"0.0.0.0"}, "6379", false
	for _, s := range own {
		if addrs := listen.Split(s.Value); s.Key == "server.listen" && len(addrs) > 0 {
			hosts, hasOwn = nil, true
			for _, addr := range addrs {
				var host string
				host, port, _ = net.SplitHostPort(addr) // Load reports the error
				hosts = append(hosts, host)
			}
		}
	}
	at, name := t.last["bind"], "port"
	if t.usesTLS() {
		name = "tls-port"
		t.readTLS()
	} else {
		t.noteTLSWithoutPort()
	}
	if d, given := t.last[name]; given {
		port = t.value(name, "")
		if _, err := strconv.ParseUint(port, 10, 16); err != nil {
			t.refuse(d, "want a port from 0 to 65535 for server.listen")
		}
		if !strings.HasPrefix(at.Origin, "--") {
			at = d
		}
	}
	if d, given := t.last["bind"]; given {
		hosts = t.bind(d)
	} else if !hasOwn {
		t.Defaults = append(t.Defaults, Setting{"server.protected_mode", "yes", "as Redis"})
	}
	if at.Origin != "" {
		t.set(at, "server.listen", joinHosts(hosts, port))
	} else if !hasOwn {
		t.Defaults = append(t.Defaults, Setting{"server.listen", joinHosts(hosts, port), "as Redis"})
	}
	if plain := t.value("port", "6379"); t.usesTLS() && plain != "0" {
		d, given := t.last["port"]
		if !given {
			d = t.last["tls-port"]
		}
		if t.set(d, "server.listen_plain", joinHosts(hosts, plain)); t.says("cluster-enabled", "yes") {
			t.warn(t.last["cluster-enabled"], "on the port without TLS the node appears as a single Redis (server.listen_plain)")
		}
	}
}

// joinHosts returns a list of addresses. Port 0 means none.
func joinHosts(hosts []string, port string) string {
	var addrs []string
	for _, host := range hosts {
		if port != "0" {
			addrs = append(addrs, net.JoinHostPort(host, port))
		}
	}
	return strings.Join(addrs, ",")
}

// bind returns the hosts of bind. A wildcard of kvstore means both IP versions, and one of Redis means one.
func (t *translator) bind(d Directive) (hosts []string) {
	var named, everywhere [2]bool // for IPv4 and IPv6
	for _, word := range d.Args {
		host, optional := strings.CutPrefix(word, "-")
		host = cmp.Or(map[string]string{"*": "0.0.0.0", "::*": "::"}[host], host)
		if host == "" || optional && !canListen(host) {
			continue
		}
		version := 0
		if ip, err := netip.ParseAddr(host); err == nil && ip.Is6() {
			version = 1
		}
		hosts, named[version] = append(hosts, host), true
		everywhere[version] = everywhere[version] || listen.IsWildcard(host)
	}
	switch {
	case everywhere[0] == everywhere[1]:
	case named[0] && named[1]:
		t.refuse(d, "a wildcard in server.listen means all addresses of both IP versions; name each address")
	case everywhere[0]:
		t.set(d, "server.ip_version", "4")
	default:
		t.set(d, "server.ip_version", "6")
	}
	return hosts
}

func canListen(host string) bool {
	l, err := net.Listen("tcp", net.JoinHostPort(host, "0"))
	return err == nil && l.Close() == nil
}

func (t *translator) addUsers(directives []Directive) {
	var lines []string
	t.users, t.allChannels = map[string]string{}, t.says("acl-pubsub-default", "allchannels")
	for _, d := range directives {
		if d.Name != "user" {
			continue
		}
		if len(d.Args) == 0 || t.users[d.Args[0]] != "" {
			t.refuse(d, "want the name of a user that no other line has (server.users)")
			continue
		}
		words := slices.Concat(d.Args[:1], t.rules(d.Args[1:]))
		lines, t.users[d.Args[0]] = append(lines, joinWords(words)), d.Origin
	}
	if len(lines) > 0 {
		t.set(t.last["user"], "server.users", strings.Join(lines, "\n"))
	}
}

// otherEvictionOrders end the names of policies. kvstore evicts among the same keys, but by their last use.
var otherEvictionOrders = []string{"lfu", "lrm", "random", "ttl"}

// EvictionPolicy returns the cache.policy for a maxmemory-policy. It does not check the name.
func EvictionPolicy(ofRedis string) string {
	policy := strings.ToLower(ofRedis)
	if keys, order, _ := strings.Cut(policy, "-"); slices.Contains(otherEvictionOrders, order) {
		return keys + "-lru"
	}
	return policy
}

// readMaxmemory takes the limit only beside a policy that evicts. Otherwise it bounds the memory of a Redis, and on the
// disk it would refuse the writes for which kvstore has room.
func (t *translator) readMaxmemory() {
	d, given := t.last["maxmemory"]
	if !given {
		return
	}
	to := translations()[d.Name]
	switch size, err := to.value(t.value(d.Name, "")); {
	case err != nil:
		t.refuse(d, err.Error()+", such as 100mb or 1gb")
	case EvictionPolicy(t.value("maxmemory-policy", "noeviction")) == "noeviction":
		t.Ignored = append(t.Ignored, d.Name)
	default:
		t.set(d, to.key, size)
	}
}

// asRedis is the origin of Redis.Defaults.
const asRedis = "as Redis"

// Load is config.Load for a node that has directives.
func (r Redis) Load(toml, env, flags []Setting) (*Config, error) {
	derived, err := r.derivedSettings(slices.Concat(toml, env, flags))
	if err != nil {
		return nil, err
	}
	c, err := Load(r.Defaults, toml, r.File, env, r.Flags, derived, flags)
	if err != nil {
		return nil, err
	}
	c.redis = r
	c.keepMajority()
	return c, c.checkTLSWithoutPort()
}

// HasDirectives reports whether the node has a redis.conf, or flags of redis-server.
func (c *Config) HasDirectives() bool { return c.redis.Defaults != nil }

// IgnoredDirectives returns the directives of Redis that have no effect on this node.
func (c *Config) IgnoredDirectives() []string { return c.redis.Ignored }

// RedisFiles returns the paths at which a Redis may have left its data, the most complete first.
func (c *Config) RedisFiles() (paths []string) {
	names := c.redis.files
	if names == nil {
		names = []string{"appendonlydir", "appendonly.aof", "dump.rdb"}
	}
	dirs := []string{c.Storage.Dir}
	if c.HasDirectives() || c.Origin("storage.dir") == "default" { // a Redis in the place of this node would look there
		dirs = slices.Insert(dirs, 0, cmp.Or(c.redis.dir, "."))
	}
	for _, dir := range dirs {
		for _, name := range names {
			paths = append(paths, within(dir, name))
		}
	}
	return paths
}

// HasNode reports whether a node has run in a directory.
func HasNode(dir string) bool {
	_, err := os.Stat(filepath.Join(dir, "node.json"))
	return err == nil
}

// storageDir returns the node's directory within that of a Redis. The engine would take files such as
// 6379.log for its own.
func storageDir(dir string) (string, error) {
	if HasNode(dir) {
		return dir, nil
	}
	return filepath.Join(dir, "kvstore-data"), nil
}

// DumpPath returns the file that SAVE writes. With a redis.conf it is that of Redis, which other programs may copy.
func (c *Config) DumpPath() string {
	return filepath.Join(cmp.Or(c.redis.dir, c.Storage.Dir), filepath.Base(cmp.Or(c.redis.dumpName, "dump.rdb")))
}

// UserOrigin is Origin for a line of server.users.
func (c *Config) UserOrigin(name string) string {
	return cmp.Or(c.redis.users[name], c.Origin("server.users"))
}
