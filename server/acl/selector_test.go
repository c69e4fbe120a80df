package acl

import "testing"

// selectorOf returns the selector of a user with some rules.
func selectorOf(t *testing.T, rules string) *Selector {
	t.Helper()
	u, _ := newUsers()
	set(t, u, "user", rules)
	return &u.Get("user").Selectors[0]
}

func TestAccessToKeys(t *testing.T) {
	for _, c := range []struct {
		rules                       string
		read, write, both, readsAll bool // the first three are about the key a1
	}{
		{rules: "on"},
		{rules: "~b*"},
		{rules: "~a* resetkeys"},
		{rules: "%R~a*", read: true},
		{rules: "%W~a*", write: true},
		{rules: "%R~a* %W~b*", read: true},
		{rules: "%R~a* %W~*1", read: true, write: true}, // one pattern has to give both
		{rules: "%R~a* %W~a*", read: true, write: true, both: true},
		{rules: "%RW~a*", read: true, write: true, both: true},
		{rules: "~a*", read: true, write: true, both: true},
		{rules: "%W~*", write: true},
		{rules: "%R~*", read: true, readsAll: true},
		{rules: "allkeys", read: true, write: true, both: true, readsAll: true},
	} {
		s, key, got := selectorOf(t, c.rules), []byte("a1"), c
		got.read, got.write, got.both = s.AllowsKey(key, Read), s.AllowsKey(key, Write), s.AllowsKey(key, Read|Write)
		if got.readsAll = s.ReadsAllKeys(); got != c {
			t.Errorf("%+v, want %+v", got, c)
		}
	}
}

func TestAccessToChannels(t *testing.T) {
	s := selectorOf(t, "&news.?")
	for _, c := range []struct {
		name            string
		isPattern, want bool
	}{
		{"news.a", false, true},
		{"news.ab", false, false},
		{"news.?", true, true},
		{"news.*", true, false}, // it matches the rule as a name, and would receive more
	} {
		if s.AllowsChannel([]byte(c.name), c.isPattern) != c.want {
			t.Errorf("%+v", c)
		}
	}
}
