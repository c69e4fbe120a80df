package config

import (
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
)

// fromRedis loads a redis.conf, and flags that are separated by spaces.
func fromRedis(t *testing.T, text, flags string, own ...Setting) (*Config, error) {
	t.Chdir(t.TempDir())
	if err := os.WriteFile("redis.conf", []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	directives, rest := RedisFlags(strings.Fields(flags))
	directives, err := ReadRedis("redis.conf", directives)
	if err != nil || len(rest) > 0 {
		return nil, err
	}
	r, err := FromRedis(directives, own)
	if err != nil {
		return nil, err
	}
	return r.Load(own, nil, nil)
}

const withTLS = "port 0\ntls-port 6380\ntls-cert-file c\ntls-key-file /k\n"

func TestDirectives(t *testing.T) {
	for _, c := range []struct{ file, flags, want string }{
		{"", "", "server.appear=single server.listen=0.0.0.0:6379 server.protected_mode=yes"},
		{"rename-command FLUSHDB \"\"\nrename-command keys ''\nmin-slaves-to-write 2", "", "server.disabled_commands=flushdb,keys replication.w=3"},
		{"dir /d\naclfile u\nlua-time-limit 20\nhide-user-data-from-log yes", "", "server.users_file=/d/u script.time_limit=1h log.hide_keys=true"},
		{"replica-announce-ip r.test\nreplica-announce-port 7", "", "server.announce=r.test:7"},
		{"cluster-announce-port 7", "", "server.announce=:7"},
		{"cluster-announce-port 7", "--cluster-announce-ip ::1", "server.announce=[::1]:7"},
		{"cluster-announce-ip 192.0.2.1\ncluster-announce-hostname h\ncluster-preferred-endpoint-type hostname", "", "server.announce=h"},
		{withTLS + "tls-auth-clients no\ncluster-announce-ip h\ncluster-announce-port 1\ncluster-announce-tls-port 2", "", "server.announce=h:2"},
		{"maxmemory-databases 0", "--maxmemory-databases 2,1", "cache.evict_databases=1,2"},
		{"client-output-buffer-limit normal 2mb 0 0\nclient-output-buffer-limit pubsub 3mb 0 0", "--client-output-buffer-limit pubsub 4mb 0 0",
			"server.output_limit=2MiB server.subscriber_limit=4MiB"},
		{"cluster-enabled YES", "", "server.appear=cluster"},
		{"\ufeffPORT 7000\r\n\t# port 1\r\nbind 127.0.0.1 -192.0.2.1\r\n", "", "server.listen=127.0.0.1:7000"},
		{"\xff\xfep\x00o\x00r\x00t\x00 \x007\x00", "", "server.listen=0.0.0.0:7"},
		{"bind 127.0.0.1\nport 1\nport 2", "--port=3 --save 60 1 --appendonly yes", "server.listen=127.0.0.1:3"},
		{"# a comment\rrequirepass secret\r", "", "server.requirepass=secret"},
		{"bind 0.0.0.0", "", "server.ip_version=4"},
		{"bind * ::*", "", "server.ip_version=any server.listen=0.0.0.0:6379"},
		{`requirepass "a\"\x41#'"`, "", `server.requirepass=a"A#'`},
		{`requirepass 'a\'\n'`, "", `server.requirepass=a'\n`},
		{"requirepass old", "--requirepass --new.one", "server.requirepass=--new.one"},
		{"timeout 300\nloglevel warning\nproto-max-bulk-len 1m", "", "server.timeout=5m log.level=warn server.max_value=1000000B"},
		{"dir /var/r\nlogfile r.log\nunixsocket /s\nunixsocketperm 770", "", "storage.dir=/var/r/kvstore-data log.file=/var/r/r.log server.unixsocket=/s server.unixsocket_mode=770"},
		{"daemonize yes\nmaxmemory 1gb\nreplicaof no one\ninclude none/*.conf", "--daemonize no", "server.appear=single"},
		{"maxmemory 1GB\nmaxmemory-policy volatile-lru", "", "cache.max_size=1GiB"},
		{"maxmemory 1g\nmaxmemory-policy allkeys-LFU", "", "cache.policy=allkeys-lru"},
		{"maxmemory 1mb", "--maxmemory 2gb --maxmemory-policy volatile-ttl", "cache.max_size=2GiB cache.policy=volatile-lru"},
		{"maxmemory 0\nmaxmemory-policy allkeys-lru\ntls-cert-file c", "", "server.tls_cert="},
		{withTLS + "tls-auth-clients no", "", "server.listen=0.0.0.0:6380 server.tls_cert=c server.listen_plain= server.tls_auth_clients=no server.tls_min_version=1.2"},
		{withTLS + "tls-ca-cert-dir /a\ntls-protocols TLSv1.3", "", "server.tls_auth_clients=yes server.tls_ca=/a server.tls_min_version=1.3"},
		{withTLS + "tls-auth-clients no\ntls-ca-cert-file missing\ntls-protocols 'TLSv1.1 TLSv1.2'", "", "server.tls_auth_clients=no server.tls_ca= server.tls_min_version=1.2"},
		{withTLS + "tls-auth-clients no\nport 1\nbind 127.0.0.1", "", "server.listen=127.0.0.1:6380 server.listen_plain=127.0.0.1:1"},
		{withTLS[len("port 0\n"):] + "tls-auth-clients no", "", "server.listen_plain=0.0.0.0:6379"},
		{"tls-auth-clients yes\ntls-protocols TLSv1", "", "server.tls_auth_clients=no"},
	} {
		got, err := fromRedis(t, c.file, c.flags)
		if got == nil {
			t.Errorf("%q %s: %v", c.file, c.flags, err)
			continue
		}
		for want := range strings.FieldsSeq(c.want) {
			if key, value, _ := strings.Cut(want, "="); got.Text(key) != value {
				t.Errorf("%q %s: %s is %q, want %q", c.file, c.flags, key, got.Text(key), value)
			}
		}
	}
	if c, err := fromRedis(t, "", "--port 7000", Setting{"server.listen", "127.0.0.2:1", "file"}); err != nil || c.Server.Listen != "127.0.0.2:7000" {
		t.Errorf("--port has not kept the host of the node's own file: %v", err)
	}
}

func TestOnlyItsOwnSettingWeakensDurability(t *testing.T) {
	for _, only := range []string{"yes", "no"} {
		for _, fsync := range []string{"always", "everysec", "no"} {
			file := "appendonly " + only + "\nappendfsync " + fsync
			for want, own := range map[string][]Setting{"always": nil, "never": {{"storage.fsync", "never", "file"}}} {
				c, err := fromRedis(t, file, "--appendfsync "+fsync, own...)
				if err != nil {
					t.Fatalf("%q: %v", file, err)
				}
				if c.Storage.Fsync != want {
					t.Errorf("%q with %v: storage.fsync is %s, want %s", file, own, c.Storage.Fsync, want)
				}
			}
			r, err := FromRedis([]Directive{{"appendonly", []string{only}, "redis.conf:1"}, {"appendfsync", []string{fsync}, "redis.conf:2"}}, nil)
			if got := strings.Join(r.Ignored, " "); err != nil || got != "appendonly appendfsync" {
				t.Errorf("%q: %q are listed as ignored, %v", file, got, err)
			}
		}
	}
}

func TestRefusedDirectives(t *testing.T) {
	for file, want := range map[string]string{
		"\nreplicaof h 1":               "replicaof h 1 (redis.conf:2)|kvstore move",
		"rename-command CONFIG hunter2": "redis.conf:1|server.users",
		"daemonize yes":                 "log.file", "loadmodule /m.so": "no modules", "databases 253": "252",
		"min-replicas-to-write 3": "replication.w|replication.n", "unixsocketgroup g": "server.unixsocket_mode", "bind 0.0.0.0 ::1": "server.listen",
		"maxmemory 1GB\nmaxmemory-policy volatile-mru": "redis.conf:2|cache.policy", "maxmemory 1.5gb": "such as 100mb",
		"maxmemory-policy allkeys-lur": "cache.policy", "maxmemory-databases 0 1": "one value", "client-output-buffer-limit pubsub 1": "redis.conf:1",
		"requirepas hunter2": "requirepas (redis.conf:1): unknown directive", "requirepass hunter2 # note": "one value", "requirepass \"hunter2": "redis.conf:1: a quote",
		"tls-expected-peer-name n1": "other names", "lua-enable-insecure-api yes": "sandbox",
		"port many": "server.listen", "maxclients 0": "redis.conf:1|server.maxclients",
		"user u >hunter2\nuser u": "redis.conf:2", "include redis.conf": "each other", "\ninclude absent": "redis.conf:2: include absent",
		withTLS: "certificates of clients|tls-ca-cert-file", withTLS + "tls-auth-clients yes": "redis.conf:5", withTLS + "tls-auth-clients often": "redis.conf:5",
		withTLS + "tls-auth-clients no\ntls-protocols TLSv1.1": "redis.conf:6", withTLS + "tls-auth-clients no\nport 6380": "server.listen_plain",
	} {
		_, err := fromRedis(t, file, "")
		for part := range strings.SplitSeq(want, "|") {
			if err == nil || !strings.Contains(err.Error(), part) || strings.Contains(err.Error(), "hunter2") {
				t.Errorf("%q: %v, want %q and no password", file, err, part)
			}
		}
	}
}

func TestFlagsOfRedisAreMasked(t *testing.T) {
	args := []string{"server", "--requirepass", "hunter2", "--user", "u", ">hunter2", "--masterauth=hunter2", "--requirepass hunter2", "--port", "1"}
	if got := strings.Join(MaskArgs(args), " "); strings.Contains(got, "hunter2") || !strings.HasSuffix(got, "--port 1") {
		t.Error(got)
	}
}

func FuzzSplitWords(f *testing.F) {
	f.Add(`user "a b\x00" 'c\'' d"e"`)
	f.Fuzz(func(t *testing.T, line string) {
		words, _ := SplitWords(line)
		if again, err := SplitWords(joinWords(words)); err != nil || !slices.Equal(again, words) {
			t.Errorf("%q became %q, %v", words, again, err)
		}
	})
}

func TestDirectivesWithoutTheirEffectWarn(t *testing.T) {
	for file, want := range map[string]string{
		"replica-announce-ip 0.0.0.0": "wildcard", "cluster-announce-port many": "server.announce",
		"bind-source-addr 192.0.2.1": "bind-source-addr (redis.conf:1)", "loadmodule /m/redisearch.so": "redisearch.so", "replica-priority 10": "only 0",
		"loadmodule /m/libvalkey_bloom.so": "cannot move", "search-timeout 500\nts-retention-policy 0\nlua-enable-insecure-api no": "",
		"repl-compression no\nrepl-compression-max-latency 1\nloading-process-events-interval-bytes 2mb": "",
		"databases 4\nmaxmemory-databases 3,4": "(redis.conf:2) names database 4", "databases 4\nmaxmemory-databases 3\ntls-auth-clients yes": "",
		"loadmodule /m/rejson.so\nloadmodule /usr/lib/valkey/libjson.so\nloadmodule librejson.dylib": "",
		"tls-cluster no\nreplica-priority 100\ncluster-port 0\naof-load-truncated yes":               "",
	} {
		c, err := fromRedis(t, file, "")
		if err != nil {
			t.Fatalf("%q: %v", file, err)
		}
		if got := strings.Join(c.Warnings(), ";"); !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("%q warns %q, want %q", file, got, want)
		}
	}
}

func TestDirectivesWeakenNoOwnSetting(t *testing.T) {
	var own []Setting
	for s := range strings.FieldsSeq("cluster.tls_cert=c cluster.tls_key=k cluster.tls_ca=a server.announce=own replication.n=5") {
		key, value, _ := strings.Cut(s, "=")
		own = append(own, Setting{key, value, "file"})
	}
	c, err := fromRedis(t, "tls-cluster yes\nreplica-announce-ip other\nmin-replicas-to-write 1", "", own...)
	if err != nil {
		t.Fatal(err)
	}
	if got := strings.Join(append(c.Warnings(), c.Cluster.TLSMode, c.Server.Announce, c.Text("replication.w")), " "); got != "require own 3" {
		t.Error(got)
	}
}

func TestTLSThatCannotTakeEffectIsRefused(t *testing.T) {
	own := []Setting{{"server.tls_cert", "c", "file"}, {"server.tls_key", "k", "file"}}
	for file, want := range map[string]string{
		"tls-replication yes": "cluster.tls_cert",
		"tls-cluster yes\ntls-cert-file gone\ntls-key-file gone\ntls-ca-cert-file gone": "cluster.tls_cert",
		"tls-port 1\ntls-cert-file c\ntls-auth-clients optional":                        "server.tls_ca",
		"tls-auth-clients yes": "server.tls_auth_clients", "tls-protocols TLSv1.3": "server.tls_min_version",
		"tls-auth-clients no\ntls-protocols \"TLSv1.2 TLSv1.3\"": "",
	} {
		if _, err := fromRedis(t, file, "", own...); (err == nil) != (want == "") || !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%q: %v, want a refusal that names %q", file, err, want)
		}
	}
}

// The file has what CONFIG GET knows in Redis 6.2, 7.0 and 8.8 and in Valkey 9.1, with hidden names, except those
// that no release of kvstore has taken.
func TestNamesOfRedisAreKnown(t *testing.T) {
	names, err := os.ReadFile("testdata/directives.txt")
	if err != nil {
		t.Fatal(err)
	}
	for name := range strings.FieldsSeq(string(names)) {
		if !isDirective(name) {
			t.Errorf("%s is unknown", name)
		}
	}
}

func TestMisspeltNamesAreRefused(t *testing.T) {
	names := slices.Concat(slices.Collect(maps.Keys(translations())), slices.Collect(maps.Keys(refusals())), slices.Collect(maps.Keys(lacking())),
		combined, derivedFrom, strings.Fields(`aof-use-rdb-preamble auto-aof-rewrite-min-size rdbchecksum repl-timeout replica-read-only slave-read-only
		cluster-databases slot-migration-max-failover-repl-bytes lfu-log-factor lazyfree-lazy-eviction active-expire-effort stream-idmp-duration shutdown-timeout`))
	for _, name := range names {
		if _, err := fromRedis(t, name+"x 1", ""); err == nil || !strings.Contains(err.Error(), "unknown directive") {
			t.Errorf("%sx: %v", name, err)
		}
	}
}
