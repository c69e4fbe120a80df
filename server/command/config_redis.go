package command

import (
	"net"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"kvstore/config"
	"kvstore/resp/listen"
	"kvstore/server/acl"
)

// redisOption is a setting of Redis that clients and tools use. It is a view of one of our
// settings, or a constant.
type redisOption struct {
	name string
	get  func(c *Ctx) string

	// set, unless nil, takes the value of a setting that has no effect; see encodingLimits. For all other names,
	// Config.Translate says what CONFIG SET changes.
	set func(value string) (change, error)
}

// redisSettings returns the settings of Redis that CONFIG GET shows. It omits settings that would promise
// behaviour that kvstore does not have.
func redisSettings() []redisOption {
	constant := func(name, value string) redisOption {
		return redisOption{name: name, get: func(*Ctx) string { return value }}
	}
	view := func(name string, format func(ours string) string) redisOption {
		return redisOption{name: name, get: func(c *Ctx) string { return format(c.ownSetting(config.KeyOfDirective(name))) }}
	}
	same := func(name string) redisOption { return view(name, func(ours string) string { return ours }) }
	return append([]redisOption{
		constant("appendonly", "yes"), // there is always a log
		constant("save", ""),          // only a command writes the dump
		{name: "databases", get: func(c *Ctx) string { return strconv.Itoa(c.Env.databases()) }},
		{name: "cluster-enabled", get: func(c *Ctx) string { return c.either("no", "yes") }},
		constant("cluster-require-full-coverage", "no"),
		constant("daemonize", "no"),
		view("maxmemory", bytesOf),
		same("maxmemory-policy"),
		same("maxmemory-databases"),
		same("bf-error-rate"),
		same("bf-initial-size"),
		same("bf-expansion-factor"),
		constant("proto-inline-max-size", "65536"),
		constant("replica-read-only", "no"),
		constant("tcp-keepalive", "300"),
		constant("latency-monitor-threshold", "0"),
		same("slowlog-max-len"),
		same("unixsocket"),
		same("unixsocketperm"),
		same("aclfile"),
		constant("acl-pubsub-default", "resetchannels"),
		same("acllog-max-len"),
		same("notify-keyspace-events"),
		same("tracking-table-max-keys"),
		{name: "client-output-buffer-limit", get: func(c *Ctx) string {
			return "normal " + bytesOf(c.ownSetting("server.output_limit")) + " 0 0 slave 0 0 0 pubsub " + bytesOf(c.ownSetting("server.subscriber_limit")) + " 0 0"
		}},
		view("slowlog-log-slower-than", microsOf),
		view("lua-time-limit", millisOf),
		view("busy-reply-threshold", millisOf),
		{name: "appendfsync", get: func(c *Ctx) string { return fsyncName(c.ownSetting("storage.fsync")) }},
		view("loglevel", func(ours string) string {
			return map[string]string{"debug": "debug", "info": "notice", "warn": "warning", "error": "nothing"}[ours]
		}),
		same("logfile"),
		constant("hz", strconv.Itoa(Hz)),
		{name: "bind", get: func(c *Ctx) string { return hostsOf(c.ownSetting("server.listen")) }},
		{name: "dir", get: func(c *Ctx) string { return filepath.Dir(c.Env.dumpPath()) }},
		{name: "dbfilename", get: func(c *Ctx) string { return filepath.Base(c.Env.dumpPath()) }},
		{name: "port", get: (*Ctx).port},
		view("proto-max-bulk-len", bytesOf),
		same("maxclients"),
		{name: "protected-mode", get: protectedMode},
		{name: "requirepass", get: requirepass},
		same("tls-cert-file"),
		same("tls-key-file"),
		same("tls-ca-cert-file"),
		same("tls-auth-clients"),
		view("timeout", secondsOf),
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
	if c.ownSetting("server.protected_mode") == "no" {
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

// microsOf converts a duration to microseconds. Like Redis it uses -1 to disable the slow log.
func microsOf(duration string) string {
	d, err := time.ParseDuration(duration)
	if err != nil || d == 0 {
		return "-1"
	}
	return strconv.FormatInt(d.Microseconds(), 10)
}

func millisOf(duration string) string {
	d, _ := time.ParseDuration(duration)
	return strconv.FormatInt(d.Milliseconds(), 10)
}

func secondsOf(duration string) string {
	d, err := time.ParseDuration(duration)
	if err != nil {
		return "0"
	}
	return strconv.FormatInt(int64(d/time.Second), 10)
}
