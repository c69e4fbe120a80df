package ring

import (
	"bytes"
	"fmt"
	"testing"

	"kvstore/config/profile"
	"kvstore/tests/pinned"
)

// The rings are read from their bytes, so a change of placement does not change them.
func TestPinnedRings(t *testing.T) {
	p := pinned.Open(t)
	r := must(t)(Decode(pinned.File(t, "moving.ring", func() []byte { return busyRing(t).Encode() })))
	for i, change := range []func(){
		func() {},
		func() { r.Members[0].Full = 2 * r.Members[0].Weight },
		func() { r.FormerN = r.N - 1 },
		func() { r.Protected = true },
		func() { r.Gone = append(r.Gone, Gone{ID: 99, Name: "gone", Removed: true, Auto: true}) },
	} {
		change()
		b := r.Encode()
		if again := must(t)(Decode(b)); int(b[len(codecMagic)]) != 2+i || !bytes.Equal(again.Encode(), b) {
			t.Errorf("version %d is written as %d, or changes when it is read", 2+i, b[len(codecMagic)])
		}
		p.Check(fmt.Sprint("version ", 2+i), b)
	}
	p.Check("hash", fmt.Append(nil, r.Hash()))
	p.Check("tokens", fmt.Append(nil, TokenOf(0, []byte("key")), TokenOf(3, []byte("a{tag}b"))))
}

func TestPinned030Rings(t *testing.T) {
	p := pinned.Open(t)
	r := must(t)(Decode(pinned.File(t, "settled.ring", func() []byte {
		var members []Member
		for id := range NodeID(4) {
			members = append(members, Member{ID: id + 1, Incarnation: 1, Name: fmt.Sprint("n", id), DC: "d", Rack: "r", Weight: 1})
		}
		r, _, err := Build(nil, members, Options{ClusterID: 3, ClusterName: "kvstore", Partitions: 32, N: 3})
		return must(t)(r, err).Encode()
	})))
	check := func(name string) {
		t.Helper()
		b := r.Encode()
		if p.Check(name, b); !bytes.Equal(must(t)(Decode(b)).Encode(), b) {
			t.Errorf("the ring %q changes when it is read", name)
		}
	}
	r.Preferred = []NodeID{2, 1}
	check("preferred")
	r.Preparing = true
	check("preparing")
	r.Preparing, r.Doublings = false, 1
	check("doubled")
}

func TestPinned040Rings(t *testing.T) {
	r := must(t)(Decode(pinned.File(t, "centres.ring", func() []byte {
		var members []Member
		for id := range NodeID(4) {
			members = append(members, Member{ID: id + 1, Incarnation: 1, Name: fmt.Sprint("n", id), DC: fmt.Sprint("d", id%2), Rack: "r", Weight: 1})
		}
		r, _, err := Build(nil, members, Options{ClusterID: 3, ClusterName: "kvstore", Partitions: 32, N: 2})
		return must(t)(r, err).Encode()
	})))
	r.LocalPrimaries = true
	b := r.Encode()
	if pinned.Open(t).Check("local primaries", b); !must(t)(Decode(b)).LocalPrimaries {
		t.Error("the ring changes when it is read")
	}
}

func TestPinned050Rings(t *testing.T) {
	p := pinned.Open(t)
	r := must(t)(Decode(pinned.File(t, "following.ring", func() []byte {
		self := Member{ID: 1, Incarnation: 1, Name: "n", DC: "d", Rack: "r", Weight: 1}
		r, _, err := Build(nil, []Member{self}, Options{ClusterID: 3, ClusterName: "kvstore", Partitions: 32, N: 3})
		must(t)(r, err).Follows = true
		return r.Encode()
	})))
	p.Check("follows", r.Encode())
	r.Follows, r.OnePrimary = false, true
	b := r.Encode()
	if p.Check("one primary", b); !must(t)(Decode(b)).OnePrimary {
		t.Error("the ring changes when it is read")
	}
}

func TestPinned060Rings(t *testing.T) {
	r := must(t)(Decode(pinned.File(t, "standby.ring", func() []byte {
		self := Member{ID: 1, Incarnation: 1, Name: "n", DC: "d", Rack: "r", Weight: 1}
		r, _, err := Build(nil, []Member{self}, Options{ClusterID: 3, ClusterName: "kvstore", Partitions: 32, N: 3})
		self.ID, self.Name, self.State, self.Standby = 2, "standby", Joining, true
		must(t)(r, err).Members = append(r.Members, self)
		return r.Encode()
	})))
	if pinned.Open(t).Check("standby", r.Encode()); !r.Member(2).Standby {
		t.Error("the ring changes when it is read")
	}
}

func TestPinned0100Rings(t *testing.T) {
	p := pinned.Open(t)
	r := must(t)(Decode(pinned.File(t, "profile.ring", func() []byte {
		self := Member{ID: 1, Incarnation: 1, Name: "n", DC: "d", Rack: "r", Weight: 1}
		r, _, err := Build(nil, []Member{self}, Options{ClusterID: 3, ClusterName: "kvstore", Partitions: 32, N: 3, Profile: profile.Dynamo})
		return must(t)(r, err).Encode()
	})))
	if p.Check("profile", r.Encode()); r.Profile != profile.Dynamo {
		t.Errorf("the profile is read as %d", r.Profile)
	}
	p.Check("numbers of the profiles", fmt.Appendf(nil, "%d", []profile.Profile{
		profile.None, profile.Dynamo, profile.Redis, profile.RedisCluster, profile.UpgradedRedis, profile.MovingToRedis, profile.MovedToRedis,
	}))
}
