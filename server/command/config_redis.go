package command

import (
	"cmp"
	"errors"
	"math"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"kvstore/config"
	"kvstore/resp"
	"kvstore/resp/listen"
	"kvstore/server/acl"
)

// redisOption is a setting of Redis that clients and tools use. It is a view of one of our
// settings, or a constant.
type redisOption struct {
	name string
	get  func(c *Ctx) string

	// key is our setting that CONFIG SET changes instead, or "". from converts a value to our
	// format, or returns why it cannot.
	key  string
	from func(value string) (ours, why string)
	// keep, unless nil, takes the value of a setting that has no effect.
	keep func(c *Ctx, value string)
}

// redisSettings returns the supported settings of Redis. It omits settings that would promise
// behaviour that kvstore does not have.
func redisSettings() []redisOption {
	constant := func(name, value string) redisOption {
		return redisOption{name: name, get: func(*Ctx) string { return value }}
	}
	return append([]redisOption{
		constant("appendonly", "yes"), // there is always a log
		constant("save", ""),          // there are no snapshots
		{name: "databases", get: func(c *Ctx) string { return strconv.Itoa(c.Env.databases()) }},
		{name: "cluster-enabled", get: func(c *Ctx) string { return c.either("no", "yes") }},
		constant("cluster-require-full-coverage", "no"),
		constant("daemonize", "no"),
		{name: "maxmemory", key: "cache.max_size", get: func(c *Ctx) string { return bytesOf(c.ownSetting("cache.max_size")) }, from: fromMemory},
		{name: "maxmemory-policy", key: "cache.policy", get: func(c *Ctx) string { return c.ownSetting("cache.policy") },
			from: func(value string) (ours, why string) { return config.EvictionPolicy(value), "" }},
		{name: "maxmemory-databases", key: "cache.evict_databases", get: func(c *Ctx) string { return c.ownSetting("cache.evict_databases") }},
		constant("proto-inline-max-size", "65536"),
		constant("replica-read-only", "no"),
		constant("tcp-keepalive", "300"),
		constant("latency-monitor-threshold", "0"),
		{name: "slowlog-max-len", key: "server.slow_log", get: func(c *Ctx) string { return c.ownSetting("server.slow_log") }},
		{name: "unixsocket", get: func(c *Ctx) string { return c.ownSetting("server.unixsocket") }},
		{name: "unixsocketperm", get: func(c *Ctx) string { return c.ownSetting("server.unixsocket_mode") }},
		{name: "aclfile", get: func(c *Ctx) string { return c.ownSetting("server.users_file") }},
		constant("acl-pubsub-default", "resetchannels"),
		{name: "acllog-max-len", key: "server.acl_log", get: func(c *Ctx) string { return c.ownSetting("server.acl_log") }},
		{name: "notify-keyspace-events", key: "server.notify_keyspace_events", get: func(c *Ctx) string { return c.ownSetting("server.notify_keyspace_events") }},
		{name: "tracking-table-max-keys", key: "server.tracking_max_keys", get: func(c *Ctx) string { return c.ownSetting("server.tracking_max_keys") }},
		{name: bufferLimits, get: func(c *Ctx) string {
			return "normal " + bytesOf(c.ownSetting("server.output_limit")) + " 0 0 slave 0 0 0 pubsub " + bytesOf(c.ownSetting("server.subscriber_limit")) + " 0 0"
		}},
		{name: "slowlog-log-slower-than", key: "server.slow_command", get: func(c *Ctx) string { return microsOf(c.ownSetting("server.slow_command")) },
			from: fromMicros},
		{name: "lua-time-limit", key: "script.time_limit", get: scriptTimeLimit, from: fromMillis},
		{name: "busy-reply-threshold", key: "script.time_limit", get: scriptTimeLimit, from: fromMillis},
		{name: "appendfsync", get: func(c *Ctx) string { return fsyncName(c.ownSetting("storage.fsync")) }},
		{name: "loglevel", get: func(c *Ctx) string {
			return map[string]string{"debug": "debug", "info": "notice", "warn": "warning", "error": "nothing"}[c.ownSetting("log.level")]
		}},
		{name: "logfile", get: func(c *Ctx) string { return c.ownSetting("log.file") }},
		constant("hz", strconv.Itoa(Hz)),
		{name: "bind", get: func(c *Ctx) string { return hostsOf(c.ownSetting("server.listen")) }},
		{name: "dir", get: func(c *Ctx) string { return c.Env.Info.Dir }},
		{name: "port", get: (*Ctx).port},
		{name: "proto-max-bulk-len", get: func(c *Ctx) string { return bytesOf(c.ownSetting("server.max_value")) }},
		{name: "maxclients", key: "server.maxclients", get: func(c *Ctx) string { return c.ownSetting("server.maxclients") }},
		{name: "protected-mode", key: "server.protected_mode", get: protectedMode},
		{name: "requirepass", key: "server.requirepass", get: requirepass},
		{name: "tls-cert-file", key: "server.tls_cert", get: func(c *Ctx) string { return c.ownSetting("server.tls_cert") }},
		{name: "tls-key-file", key: "server.tls_key", get: func(c *Ctx) string { return c.ownSetting("server.tls_key") }},
		{name: "tls-ca-cert-file", key: "server.tls_ca", get: func(c *Ctx) string { return c.ownSetting("server.tls_ca") }},
		{name: "tls-auth-clients", key: "server.tls_auth_clients", get: func(c *Ctx) string { return c.ownSetting("server.tls_auth_clients") }},
		{name: "timeout", key: "server.timeout", get: func(c *Ctx) string { return secondsOf(c.ownSetting("server.timeout")) },
			from: fromSeconds},
	}, encodingSettings()...)
}

func redisSetting(name string) *redisOption {
	for _, s := range redisSettings() {
		if s.name == name {
			return &s
		}
	}
	return nil
}

// ownSetting returns the value of one of our settings, or "".
func (c *Ctx) ownSetting(key string) string {
	value, _ := c.setting(key)
	return value
}

// requirepass returns the password. Like Redis it shows the configured one, but it masks a password
// that comes from a file, or from CONFIG SET at another node.
func requirepass(c *Ctx) string {
	switch own := c.ownSetting(passwordKey); {
	case c.Env.ClusterScope && c.Env.Users.Open():
		return ""
	case c.Env.ClusterScope && c.Env.Users.Login(acl.Default, own) == nil:
	case own != "" || len(c.Env.Passwords()) == 0:
		return own
	}
	return "********"
}

// protectedMode returns "yes" or "no", even if our setting is "auto".
func protectedMode(c *Ctx) string {
	own := c.ownSetting("server.protected_mode")
	if own != "auto" {
		return own
	}
	if r := c.Env.Cluster.Ring(); r != nil && !r.Protected {
		return "no"
	}
	return "yes"
}

// fsyncName converts our setting to Redis's appendfsync, whose "no" is our "never".
func fsyncName(ours string) string {
	if ours == "never" {
		return "no"
	}
	return ours
}

// hostsOf returns the hosts of a list of listen addresses, separated by spaces like Redis's bind.
func hostsOf(addrs string) string {
	var hosts []string
	for _, addr := range listen.Split(addrs) {
		if host, _, err := net.SplitHostPort(addr); err == nil && host != "" {
			hosts = append(hosts, host)
		}
	}
	if len(hosts) == 0 {
		return "*"
	}
	return strings.Join(hosts, " ")
}

// bytesOf converts a size with a unit, as in our configuration, to bytes.
func bytesOf(size string) string {
	digits := strings.TrimRight(size, "KMGTiB ")
	n, err := strconv.ParseInt(digits, 10, 64)
	if err != nil {
		return size
	}
	step := int64(1000)
	if strings.Contains(size, "i") {
		step = 1024
	}
	if unit := strings.TrimSpace(size[len(digits):]); unit != "" {
		for range strings.Index("BKMGT", unit[:1]) {
			n *= step
		}
	}
	return strconv.FormatInt(n, 10)
}

// fromMemory converts a size of Redis, in which 1g is 10^9 bytes and 1gb is 2^30.
func fromMemory(value string) (ours, why string) {
	value = strings.ToLower(value)
	number := strings.TrimRight(value, "kmgb")
	unit, known := map[string]string{"": "", "b": "", "k": "KB", "kb": "KiB", "m": "MB", "mb": "MiB", "g": "GB", "gb": "GiB"}[value[len(number):]]
	if n, isNumber := resp.ParseInt64([]byte(number)); !known || !isNumber || n < 0 {
		return "", "argument must be a memory value"
	}
	return number + unit, ""
}

const bufferLimits = "client-output-buffer-limit"

// bufferLimitChanges converts groups of a class of clients, a hard limit, a soft limit and its seconds. Only the hard
// limits have an effect. Each becomes the nearest value that our setting allows, and 0 its largest.
func bufferLimitChanges(value string) (changes []change, err error) {
	words := strings.Fields(strings.ToLower(value))
	if len(words)%4 != 0 {
		return nil, errors.New("wrong number of arguments in buffer limit configuration")
	}
	for group := range slices.Chunk(words, 4) {
		hard, hardWhy := fromMemory(group[1])
		_, softWhy := fromMemory(group[2])
		limit, isLimit := resp.ParseInt64([]byte(bytesOf(hard)))
		if seconds, ok := resp.ParseInt64([]byte(group[3])); hardWhy+softWhy != "" || !isLimit || !ok || min(limit, seconds) < 0 {
			return nil, errors.New("error in hard, soft or soft_seconds setting in buffer limit configuration")
		}
		set := func(key string, most config.ByteSize) {
			size := min(max(cmp.Or(config.ByteSize(limit), most), config.MinBufferLimit), most)
			changes = append(changes, change{asked: bufferLimits, key: key, value: size.String()})
		}
		switch group[0] {
		case "normal":
			set("server.output_limit", config.MaxOutputLimit)
		case "pubsub":
			set("server.subscriber_limit", config.MaxSubscriberLimit)
		case "replica", "slave":
		default:
			return nil, errors.New("invalid client class specified in buffer limit configuration")
		}
	}
	return changes, nil
}

// microsOf converts a duration to microseconds. Like Redis it uses -1 to disable the slow log.
func microsOf(duration string) string {
	d, err := time.ParseDuration(duration)
	if err != nil || d == 0 {
		return "-1"
	}
	return strconv.FormatInt(d.Microseconds(), 10)
}

// fromMicros is the inverse of microsOf. 0 means all commands, which a threshold of 1ns expresses.
func fromMicros(value string) (ours, why string) {
	switch n, isNumber := resp.ParseInt64([]byte(value)); {
	case !isNumber:
		return "", "argument couldn't be parsed into an integer"
	case n < 0:
		return "0s", ""
	case n == 0:
		return "1ns", ""
	}
	return value + "us", ""
}

// scriptTimeLimit returns milliseconds.
func scriptTimeLimit(c *Ctx) string {
	d, _ := time.ParseDuration(c.ownSetting("script.time_limit"))
	return strconv.FormatInt(d.Milliseconds(), 10)
}

func fromMillis(value string) (ours, why string) {
	if _, isNumber := resp.ParseInt64([]byte(value)); !isNumber {
		return "", "argument couldn't be parsed into an integer"
	}
	return value + "ms", ""
}

func secondsOf(duration string) string {
	d, err := time.ParseDuration(duration)
	if err != nil {
		return "0"
	}
	return strconv.FormatInt(int64(d/time.Second), 10)
}

func fromSeconds(value string) (ours, why string) {
	n, isNumber := resp.ParseInt64([]byte(value))
	switch {
	case !isNumber:
		return "", "argument couldn't be parsed into an integer"
	case n < 0 || n > math.MaxInt32:
		return "", "argument must be between 0 and 2147483647 inclusive"
	}
	return value + "s", ""
}
