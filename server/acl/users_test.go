package acl

import (
	"context"
	"slices"
	"strings"
	"testing"

	"kvstore/cluster/node/registry"
)

// memory is a Store of one node.
type memory struct {
	values     map[string]string
	watch      func([]registry.Update)
	late       bool
	configured []string
	revoked    string
}

func (m *memory) Revoked() string         { return m.revoked }
func (m *memory) SaveRevoked(text string) { m.revoked = text }

func (m *memory) Watch(fn func([]registry.Update)) { m.watch = fn }

func (m *memory) Change(_ context.Context, edit registry.Edit) error {
	values, err := edit(func(name string) string { return m.values[name] })
	if err != nil {
		return err
	}
	for name, value := range values {
		m.values[name] = value
		m.watch([]registry.Update{{Name: name, Value: value, Late: m.late}})
	}
	return nil
}

func newUsers(configured ...string) (*Users, *memory) {
	c, m := NewCatalog([]string{"read"}), &memory{values: map[string]string{}, configured: configured}
	c.Add("get", 0, []string{"read"})
	c.Add("config|set", 1, nil)
	return NewUsers(c, m, func() []string { return m.configured }), m
}

func set(t *testing.T, u *Users, name, rules string) {
	t.Helper()
	if err := u.Set(t.Context(), name, strings.Fields(rules)); err != nil {
		t.Fatal(err)
	}
}

func TestPasswordsOfDefaultUser(t *testing.T) {
	for _, c := range []struct{ rules, next, valid string }{ // requirepass is a, and then next
		{"", "a", "a"}, {"-get", "c", "c"}, {">b", "a", "ab"}, {">b <a", "a", "b"}, {"<a", "a", ""}, {"resetpass >b", "c", "bc"},
		{"reset on", "a", ""}, {"off", "a", ""}, {"nopass", "a", "abc"}, {"nopass", "c", "c"}, {"<a >a", "a", "a"},
	} {
		u, m := newUsers("a")
		valid := func() string {
			return strings.Join(slices.DeleteFunc([]string{"a", "b", "c"}, func(p string) bool { return u.Login(Default, p) == nil }), "")
		}
		set(t, u, Default, c.rules)
		if m.configured = []string{c.next}; valid() != c.valid || u.Exist() != (c.rules != "") {
			t.Errorf("%+v: valid are %q; users exist: %v", c, valid(), u.Exist())
		}
		set(t, u, Default, "on")
		if err := u.AdoptConfigured(t.Context()); err != nil || valid() != c.next {
			t.Errorf("%+v: after CONFIG SET, valid are %q; %v", c, valid(), err)
		}
	}
}

func TestRemovingAllPasswordsRevokesThoseOfOtherNodes(t *testing.T) {
	for _, rules := range []string{"resetpass >new", "reset on >new", "nopass >new"} {
		here, store := newUsers("first")
		set(t, here, Default, rules)
		revoked := ""
		start := func(configured ...string) *Users {
			other, m := newUsers(configured...)
			m.revoked = revoked
			m.watch([]registry.Update{{Name: Default, Value: store.values[Default]}})
			revoked = m.revoked
			return other
		}
		expect := func(when string, other *Users, want ...string) {
			valid := slices.DeleteFunc([]string{"first", "leaked", "new", "later"}, func(p string) bool { return other.Login(Default, p) == nil })
			if !slices.Equal(valid, want) {
				t.Errorf("%s, %s: valid are %q, want %q", rules, when, valid, want)
			}
		}
		expect("at first", start("first", "leaked"), "new")
		expect("after a restart with a further password", start("later", "leaked"), "new", "later")
		set(t, here, Default, rules)
		expect("after the same rules again", start("later", "leaked"), "new")
	}
}

func TestLateChangeEndsLogins(t *testing.T) {
	for _, c := range []struct {
		rules      string
		late, gone bool
	}{{">p", false, false}, {">p", true, true}, {"off", true, true}, {"-get", false, false}, {"-get", true, true}, {"on", true, false}} {
		u, m := newUsers()
		account, _ := u.Initial()
		m.late = c.late
		if set(t, u, Default, c.rules); account.User().Gone != c.gone || u.Get(Default).Gone {
			t.Errorf("%+v: gone: %v", c, account.User().Gone)
		}
	}
}

func TestSizeOfUserIsLimited(t *testing.T) {
	u, _ := newUsers()
	half := strings.Repeat("x", MaxUserBytes/2)
	set(t, u, "u", "~"+half)
	if err := u.Set(t.Context(), "u", []string{"&" + half}); err != errTooLong {
		t.Error(err)
	}
}

func TestRulesOfLaterRelease(t *testing.T) {
	u, m := newUsers()
	m.watch([]registry.Update{{Name: "command", Value: "on\x00nopass\x00+future"}, {Name: "rule", Value: "on\x00nopass\x00+@all\x00future=1"}})
	if u.Login("command", "") == nil || u.Login("rule", "") != nil {
		t.Errorf("%v; %v", u.Get("command"), u.Get("rule"))
	}
}

// FuzzStoredUser checks that storing a user, and sending its rights to another node, changes nothing.
func FuzzStoredUser(f *testing.F) {
	for _, rules := range []string{"on,>p,%R~*,%W~*,~a,+get|X", "(~a) &(b +@read),(),~\xff,&\u00a0", "+config,-config|set,(%W~ allchannels)"} {
		f.Add(rules)
	}
	f.Fuzz(func(t *testing.T, rules string) {
		u, m := newUsers()
		if u.Set(t.Context(), "u", strings.Split(rules, ",")) != nil {
			return
		}
		user := u.Get("u")
		if other, _ := newUsers(); user.encode() != m.values["u"] || !user.Unrestricted && other.WithRights(user.Rights).Rights != user.Rights {
			t.Errorf("%q became %q", m.values["u"], user.encode())
		}
	})
}

func TestHasComparesWithWhatIsStored(t *testing.T) {
	u, _ := newUsers("configured")
	for _, name := range []string{"app", Default} {
		const rules = "reset on >secret ~* +get"
		if u.Has(name, strings.Fields(rules)) {
			t.Errorf("%s is there before it is set", name)
		}
		if set(t, u, name, rules); !u.Has(name, strings.Fields(rules)) || u.Has(name, strings.Fields("reset on >other ~* +get")) {
			t.Errorf("%s is not what was set", name)
		}
	}
}
