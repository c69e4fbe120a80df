package command

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"os"
	"slices"
	"strings"
	"testing"

	"kvstore/config"
)

// authorities are files that writeAuthorities makes.
var authorities = []string{"first.pem", "second.pem"}

func writeAuthorities(t *testing.T) {
	t.Chdir(t.TempDir())
	public, private, _ := ed25519.GenerateKey(nil)
	der, err := x509.CreateCertificate(rand.Reader, new(x509.Certificate), new(x509.Certificate), public, private)
	for _, name := range authorities {
		err = errors.Join(err, os.WriteFile(name, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), 0o600))
	}
	if err != nil {
		t.Fatal(err)
	}
}

// startWith loads a redis.conf of a cache with TLS, in which each directive counts, with a further line and with flags.
func startWith(line string, args ...string) (*config.Config, error) {
	const base = "maxmemory-policy allkeys-lru\ntls-port 6380\ntls-cert-file c\ntls-key-file k\ntls-ca-cert-file first.pem\n"
	flags, rest := config.RedisFlags(args)
	if len(rest) > 0 {
		return nil, errors.New("no flag of Redis")
	}
	if err := os.WriteFile("redis.conf", []byte(base+line), 0o600); err != nil {
		return nil, err
	}
	directives, err := config.ReadRedis("redis.conf", flags)
	if err != nil {
		return nil, err
	}
	r, err := config.FromRedis(directives, nil)
	if err != nil {
		return nil, err
	}
	return r.Load(nil, nil, nil)
}

// differences returns the settings that two configurations do not share, with the values of the second one.
func differences(a, b *config.Config) (found []string) {
	before := config.NewLive(a).Get("*")
	for i, pair := range config.NewLive(b).Get("*") {
		if pair != before[i] {
			found = append(found, pair[0]+"="+pair[1])
		}
	}
	return found
}

func TestNamesMeanTheSameInFilesAndFlags(t *testing.T) {
	writeAuthorities(t)
	base, err := startWith("")
	if err != nil {
		t.Fatal(err)
	}
	f := newFamily(t, 1)
	f.env.Config, f.env.Single = config.NewLive(base), true
	for name := range strings.SplitSeq(f.do("config", "get", "*"), "\r\n") {
		if _, isOwn := (&Ctx{Env: f.env}).setting(name); isOwn {
			if _, err := startWith(name + " 1"); err == nil {
				t.Errorf("a redis.conf takes %s", name)
			}
		} else if redisSetting(name) != nil {
			compareMeanings(t, f, base, name)
		}
	}
}

// compareMeanings gives a name each value that CONFIG SET takes of some.
func compareMeanings(t *testing.T, f *family, base *config.Config, name string) {
	hasChanged := false
	for _, value := range []string{"7", "0.5", "2mb", "yes", "no", "noeviction", "Ex", "warning", "pubsub 2mb 0 0", authorities[1]} {
		live := config.NewLive(base)
		if f.env.Config = live; f.do("config", "set", name, value) != "+OK\r\n" {
			continue
		}
		want := differences(base, live.Config())
		if hasChanged = hasChanged || want != nil; config.KeyOfDirective(name) == "script.time_limit" {
			want = []string{"script.time_limit=1h"} // the stock files have this line, and it ends no script in Redis
		}
		for source, args := range map[string][]string{name + ` "` + value + `"`: nil, "": {"--" + name, value}} {
			if c, err := startWith(source, args...); err == nil && !slices.Equal(differences(base, c), want) {
				t.Errorf("%s%q sets %q, and CONFIG SET %q", source, args, differences(base, c), want)
			}
		}
	}
	isRuntime := slices.ContainsFunc(config.Fields(), func(f config.Field) bool { return f.Runtime && f.Key == config.KeyOfDirective(name) })
	if isRuntime && !hasChanged {
		t.Errorf("no value of this test changes %s", name)
	}
}

func TestClientsCannotWeakenDurability(t *testing.T) {
	f := newFamily(t, 1)
	f.env.Config = config.NewLive(config.Default())
	f.script(`
		config set appendfsync everysec => +OK
		config set appendonly no appendfsync no => +OK
		config get appendfsync appendonly => *4 $11 appendfsync $6 always $10 appendonly $3 yes
		waitaof 1 0 0 => *2 :1 :0`)
}
