package config

import (
	"cmp"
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

// value converts the value of the directive to that of the setting.
func (to translation) value(ofRedis string) (string, error) {
	if to.convert == nil {
		return ofRedis, nil
	}
	return to.convert(ofRedis)
}

// translations serves files, flags, CONFIG SET and CONFIG GET. In files and flags, the names of combined and
// derivedFrom also depend on other directives.
func translations() map[string]translation {
	scriptLimit := translation{"script.time_limit", fromMillis}
	return map[string]translation{
		"requirepass":             {"server.requirepass", nil},
		"databases":               {"server.databases", nil},
		"aclfile":                 {"server.users_file", nil},
		"dir":                     {"storage.dir", storageDir},
		"maxclients":              {"server.maxclients", nil},
		"maxmemory":               {"cache.max_size", fromMemory(math.MaxInt64)},
		"maxmemory-policy":        {"cache.policy", func(value string) (string, error) { return EvictionPolicy(value), nil }},
		"maxmemory-databases":     {"cache.evict_databases", nil},
		"bf-error-rate":           {"bloom.error_rate", fromErrorRate},
		"bf-initial-size":         {"bloom.capacity", nil},
		"bf-expansion-factor":     {"bloom.expansion", nil},
		"timeout":                 {"server.timeout", fromSeconds},
		"logfile":                 {"log.file", nil},
		"loglevel":                {"log.level", oneOf("debug", "debug", "verbose", "info", "notice", "info", "warning", "warn", "nothing", "error")},
		"protected-mode":          {"server.protected_mode", nil},
		"notify-keyspace-events":  {"server.notify_keyspace_events", nil},
		"cluster-enabled":         {"server.appear", oneOf("yes", "cluster", "no", "single")},
		"cluster-announce-ip":     {"server.announce", nil},
		"unixsocket":              {"server.unixsocket", nil},
		"unixsocketperm":          {"server.unixsocket_mode", nil},
		"tls-cert-file":           {"server.tls_cert", nil},
		"tls-key-file":            {"server.tls_key", nil},
		"tls-ca-cert-file":        {"server.tls_ca", nil},
		"tls-ca-cert-dir":         {"server.tls_ca", nil},
		"tls-auth-clients":        {"server.tls_auth_clients", nil},
		"acllog-max-len":          {"server.acl_log", nil},
		"slowlog-max-len":         {"server.slow_log", nil},
		"slowlog-log-slower-than": {"server.slow_command", fromMicros},
		"tracking-table-max-keys": {"server.tracking_max_keys", nil},
		"proto-max-bulk-len":      {"server.max_value", fromMemory(512 * MiB)},
		"lua-time-limit":          scriptLimit,
		"busy-reply-threshold":    scriptLimit,
	}
}

// KeyOfDirective returns the key of the setting that takes the value of a directive of Redis, or "".
func KeyOfDirective(name string) string { return translations()[name].key }

// These errors have the words of Redis, because clients get them from CONFIG SET.
var (
	errNoInteger = errors.New("argument couldn't be parsed into an integer")
	errNoMemory  = errors.New("argument must be a memory value")
)

// oneOf converts by pairs of a word of Redis and ours.
func oneOf(pairs ...string) func(string) (string, error) {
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

func fromSeconds(value string) (string, error) {
	switch n, err := strconv.ParseInt(value, 10, 64); {
	case err != nil:
		return "", errNoInteger
	case n < 0 || n > math.MaxInt32:
		return "", errors.New("argument must be between 0 and 2147483647 inclusive")
	}
	return value + "s", nil
}

func fromMillis(value string) (string, error) {
	if _, err := strconv.ParseInt(value, 10, 64); err != nil {
		return "", errNoInteger
	}
	return value + "ms", nil
}

// fromMicros converts the threshold of the slow log. A negative one turns the log off, and 0 means all commands.
func fromMicros(value string) (string, error) {
	switch n, err := strconv.ParseInt(value, 10, 64); {
	case err != nil:
		return "", errNoInteger
	case n < 0:
		return "0s", nil
	case n == 0:
		return "1ns", nil
	}
	return value + "us", nil
}

// maxErrorRate is the highest rate of false positives that a filter can have, as in Redis.
const maxErrorRate = 0.25

// fromErrorRate lowers a rate to maxErrorRate, because Redis accepts any rate below 1.
func fromErrorRate(value string) (string, error) {
	if rate, _ := strconv.ParseFloat(value, 64); maxErrorRate < rate && rate < 1 { // the setting reports an error
		return strconv.FormatFloat(maxErrorRate, 'f', -1, 64), nil
	}
	return value, nil
}

// fromMemory converts a size, and lowers it to a bound.
func fromMemory(most ByteSize) func(string) (string, error) {
	return func(value string) (string, error) {
		n, err := ParseRedisSize(value)
		return min(n, most).String(), err
	}
}

// ParseRedisSize reads a size of Redis, in which 1g is 10^9 bytes and 1gb is 2^30.
func ParseRedisSize(text string) (ByteSize, error) {
	text = strings.ToLower(text)
	number := strings.TrimRight(text, "kmgb")
	factor := map[string]ByteSize{"": 1, "b": 1, "k": 1e3, "kb": KiB, "m": 1e6, "mb": MiB, "g": 1e9, "gb": GiB}[text[len(number):]]
	n, err := strconv.ParseUint(number, 10, 63)
	if err != nil || factor == 0 || n > uint64(math.MaxInt64/factor) {
		return 0, errNoMemory
	}
	return ByteSize(n) * factor, nil
}

// readBufferLimits reads a line of client-output-buffer-limit: groups of a class of clients, a hard limit, a soft limit
// and its seconds. Only the hard limits have an effect. Each becomes the nearest value that our setting allows, and 0
// its largest.
func (t *translator) readBufferLimits(d Directive) {
	words := strings.Fields(strings.ToLower(strings.Join(d.Args, " ")))
	if len(words)%4 != 0 {
		t.refuse(d, "wrong number of arguments in buffer limit configuration")
		return
	}
	for group := range slices.Chunk(words, 4) {
		hard, hardErr := ParseRedisSize(group[1])
		_, softErr := ParseRedisSize(group[2])
		_, secondsErr := strconv.ParseUint(group[3], 10, 63)
		limit := func(key string, most ByteSize) {
			t.derive(d, key, min(max(cmp.Or(hard, most), MinBufferLimit), most).String())
		}
		switch class := group[0]; {
		case cmp.Or(hardErr, softErr, secondsErr) != nil:
			t.refuse(d, "error in hard, soft or soft_seconds setting in buffer limit configuration")
		case class == "normal":
			limit("server.output_limit", MaxOutputLimit)
		case class == "pubsub":
			limit("server.subscriber_limit", MaxSubscriberLimit)
		case class != "replica" && class != "slave":
			t.refuse(d, "invalid client class specified in buffer limit configuration")
		}
	}
}
