package config

import (
	"errors"
	"slices"
	"strings"
	"testing"
)

// TestPasswordSources checks that passwords from settings replace those from a file, and vice
// versa.
func TestPasswordSources(t *testing.T) {
	live := NewLive(Default())
	for _, step := range []struct {
		set  [][2]string
		want [3]string // requirepass, requirepass_second, requirepass_file
		err  string
	}{
		{set: [][2]string{{keyPassword, "a"}}, want: [3]string{"a"}},
		{set: [][2]string{{keySecondPassword, "a"}, {keyPassword, "b"}}, want: [3]string{"b", "a"}},
		{set: [][2]string{{keyPassword, "c"}}, want: [3]string{"c", "a"}},
		{set: [][2]string{{keyPasswordFile, "f"}}, want: [3]string{"", "", "f"}},
		{set: [][2]string{{keySecondPassword, "a"}}, want: [3]string{"", "", "f"},
			err: `server.requirepass_file = "f" (CONFIG SET): given together with server.requirepass or server.requirepass_second; allowed: either the file or the passwords`},
		{set: [][2]string{{keyPasswordFile, ""}}, want: [3]string{"", "", "f"},
			err: `server.requirepass_file = "" (CONFIG SET): authentication would be disabled; allowed: set server.requirepass instead`},
		{set: [][2]string{{keyPassword, "d"}}, want: [3]string{"d"}},
		{set: [][2]string{{keySecondPassword, "e"}}, want: [3]string{"d", "e"}},
		{set: [][2]string{{keyPassword, ""}}},
		{set: [][2]string{{keySecondPassword, "e"}},
			err: `server.requirepass_second = ******** (CONFIG SET): given without server.requirepass, so authentication would be disabled; allowed: only together with server.requirepass`},
	} {
		_, err := live.Set(step.set)
		s := live.Config().Server
		if got := [3]string{s.Requirepass, s.RequirepassSecond, s.RequirepassFile}; got != step.want || message(err) != step.err {
			t.Errorf("%q: %q, want %q, and %v", step.set, got, step.want, err)
		}
	}
}

// TestSecretsAreMasked checks that CONFIG GET shows server.requirepass, as Redis does, but no other
// secret.
func TestSecretsAreMasked(t *testing.T) {
	live := NewLive(Default())
	if _, err := live.Set([][2]string{{keyPassword, "new"}, {keySecondPassword, "old"}}); err != nil {
		t.Fatal(err)
	}
	want := [][2]string{{keyPassword, "new"}, {keySecondPassword, "********"}, {keyPasswordFile, ""}}
	if got := live.Get("server.requirepass*"); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// TestPrepare checks that a Prepare can reject a change, and that the old state remains in use if a
// Reload fails.
func TestPrepare(t *testing.T) {
	live := NewLive(Default())
	var broken error
	prepared := map[string]string{}
	follow := func(name string, keys ...string) {
		err := live.Prepare(keys, func(c *Config) (func(), error) {
			if c.Text(keys[0]) == "bad" {
				return nil, errors.New("bad file")
			}
			return func() { prepared[name] = c.Text(keys[0]) }, broken
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	follow("password", keyPasswordFile)
	follow("ca", "cluster.tls_ca", "cluster.tls_cert", "cluster.tls_key")
	tls := [][2]string{{keyPasswordFile, "p"}, {"cluster.tls_cert", "c"}, {"cluster.tls_key", "k"}, {"cluster.tls_ca", "bad"}}
	if at, err := live.Set(tls); err == nil || at != 1 || prepared["password"] != "" || live.Config().Server.RequirepassFile != "" {
		t.Errorf("a change that is refused at %d with %v left %q", at, err, prepared)
	}
	tls[3][1] = "a"
	if _, err := live.Set(tls); err != nil || prepared["password"] != "p" || prepared["ca"] != "a" {
		t.Errorf("a change ended with %v and left %q", err, prepared)
	}
	clear(prepared)
	broken = errors.New("broken")
	if errs := live.Reload(); len(errs) != 2 || len(prepared) != 0 {
		t.Errorf("a broken reload ended with %v and left %q", errs, prepared)
	}
	broken = nil
	if errs := live.Reload(); len(errs) != 0 || len(prepared) != 2 {
		t.Errorf("a reload ended with %v and left %q", errs, prepared)
	}
}

func TestMaskArgs(t *testing.T) {
	given := "kvstore server --server.requirepass=a=b -cluster.secret c --node.name n1 --server.requirepass_second --node.dc=d --config=f"
	want := "kvstore server --server.requirepass=******** -cluster.secret ******** --node.name n1 --server.requirepass_second ******** --config=f"
	if got := strings.Join(MaskArgs(strings.Fields(given)), " "); got != want {
		t.Errorf("got %s", got)
	}
}
