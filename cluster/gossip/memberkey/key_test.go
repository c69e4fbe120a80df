package memberkey

import (
	"bytes"
	"errors"
	"io"
	"net"
	"testing"

	"github.com/rs/zerolog"
)

// node is a Key with its surroundings.
type node struct {
	*Key
	hashes  []string // none: anybody may log in
	cluster uint64
	members int
	saved   []byte
}

func start(members int, saved []byte, hashes ...string) *node {
	n := &node{hashes: hashes, members: members, cluster: uint64(min(members, 1)), saved: saved}
	n.Key = Open(Options{
		Logins: func() ([]string, bool) { return append([]string(nil), n.hashes...), len(n.hashes) == 0 },
		Ring:   func() (uint64, int) { return n.cluster, n.members },
		Save:   func(key []byte) error { n.saved = bytes.Clone(key); return nil },
		Logger: zerolog.Nop(),
	}, saved)
	return n
}

// ask makes an exchange, and returns the error of the asking node.
func (n *node) ask(other *node) error {
	near, far := net.Pipe()
	done := make(chan struct{})
	go func() {
		defer close(done)
		defer far.Close()
		_ = other.Answer(far)
	}()
	err := n.Ask(near)
	near.Close()
	<-done
	return err
}

func (n *node) uses(key []byte) bool { return bytes.Equal(n.Secrets()[0], key) }

func someKey(b byte) []byte { return bytes.Repeat([]byte{b}, Size) }

func TestWhoGetsTheKey(t *testing.T) {
	key := someKey(7)
	for name, c := range map[string]struct {
		asking, answering *node
		err               error
		inForce           bool
	}{
		"the password":                 {start(0, nil, "a"), start(3, key, "a"), nil, true},
		"one of two passwords":         {start(0, nil, "new", "old"), start(3, key, "x", "old"), nil, true},
		"no password":                  {start(0, nil), start(3, key, "a"), ErrDenied, false},
		"another password":             {start(0, nil, "b"), start(3, key, "a"), ErrDenied, false},
		"another key":                  {start(0, someKey(1)), start(3, key, "a"), ErrDenied, false},
		"an open cluster":              {start(0, nil), start(3, key), nil, false},
		"an open cluster, a password":  {start(0, nil, "a"), start(3, key), nil, true},
		"a member with other password": {start(3, key, "b"), start(3, key, "a"), nil, true},
		"a member without a password":  {start(3, key), start(3, key, "a"), nil, true},
		"a member that lacks the key":  {start(3, nil, "a"), start(3, key, "a"), nil, true},
		"a cluster without a key":      {start(0, nil, "a"), start(3, nil, "a"), ErrNoKey, false},
		"a founder without a password": {start(0, nil, "a"), start(0, nil), ErrDenied, false},
	} {
		if err := c.asking.ask(c.answering); !errors.Is(err, c.err) || c.asking.uses(key) != c.inForce {
			t.Errorf("%s: %v; the key is in force: %v", name, err, c.asking.uses(key))
		}
		if err := c.asking.Enter(); err != nil || bytes.Equal(c.asking.saved, key) != (c.err == nil) {
			t.Errorf("%s: saved %x, %v", name, c.asking.saved, err)
		}
	}
}

func TestKeyComesIntoForceWithAPassword(t *testing.T) {
	key := someKey(7)
	a, b := start(2, key), start(2, key)
	if !a.uses(nil) {
		t.Error("an open cluster uses its key")
	}
	a.hashes = []string{"p"}
	if err := a.ask(b); err != nil || !a.uses(key) || !b.uses(key) || len(a.Secrets()) != 1 {
		t.Errorf("%v; secrets %x and %x", err, a.Secrets(), b.Secrets())
	}
}

func TestFoundersAgree(t *testing.T) {
	nodes := []*node{start(0, nil, "p"), start(0, nil, "p"), start(0, nil, "p")}
	if nodes[0].Agree(); !nodes[0].Closed() {
		t.Error("a node agrees with itself")
	}
	for i, n := range nodes {
		for _, other := range []*node{nodes[(i+1)%3], nodes[(i+2)%3]} {
			if err := n.ask(other); err != nil || !n.Closed() {
				t.Errorf("before the agreement: %v; closed: %v", err, n.Closed())
			}
		}
		n.Agree()
	}
	for _, n := range nodes {
		if n.Closed() || n.uses(nil) || !n.uses(nodes[0].Secrets()[0]) {
			t.Errorf("closed: %v; secrets %x", n.Closed(), n.Secrets())
		}
	}
}

func TestClusterOfAnEarlierRelease(t *testing.T) {
	old, joining, foreign := start(3, nil, "p"), start(0, nil, "p"), start(3, someKey(7), "p")
	foreign.cluster++
	if err := errors.Join(old.ask(foreign), joining.ask(start(0, nil, "p"))); err != nil {
		t.Fatal(err)
	}
	joining.Keyless()
	joining.Agree()
	if err := joining.Enter(); err != nil || joining.Closed() {
		t.Errorf("%v; closed: %v", err, joining.Closed())
	}
	joining.cluster, joining.members = 1, 4
	for _, n := range []*node{old, joining} {
		if !n.uses(nil) || !n.Missing() || n.saved != nil {
			t.Errorf("secrets %x; missing: %v", n.Secrets(), n.Missing())
		}
	}
	if old.members = 1; old.Missing() || len(old.saved) != Size || !old.uses(old.saved) {
		t.Errorf("the only member has the secrets %x", old.Secrets())
	}
}

func TestMemberProvesNoPassword(t *testing.T) {
	if err := start(3, someKey(1), "p").ask(start(0, nil, "p")); !errors.Is(err, ErrDenied) {
		t.Error(err)
	}
}

// FuzzAnswer checks that bytes of a stranger get only zeros, and change nothing.
func FuzzAnswer(f *testing.F) {
	f.Add(append(append(someKey(0), 255), make([]byte, maxBoxes*boxSize)...))
	f.Add(append(someKey(0), 0))
	f.Fuzz(func(t *testing.T, sent []byte) {
		var got bytes.Buffer
		n := start(3, someKey(7), "p")
		err := n.Answer(struct {
			io.Reader
			io.Writer
		}{bytes.NewReader(sent), &got})
		if err == nil || len(bytes.Trim(got.Bytes()[1+Size:], "\x00")) > 0 || !n.uses(someKey(7)) {
			t.Errorf("%v; answer %x", err, got.Bytes())
		}
	})
}
