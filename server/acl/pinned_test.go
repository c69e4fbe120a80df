package acl

import (
	"strings"
	"testing"

	"kvstore/tests/pinned"
)

func TestPinnedUser(t *testing.T) {
	p := pinned.Open(t)
	u, m := newUsers()
	set(t, u, "app", "on >password ~a* %R~b* &news +@read -get +config|set (~c* +get)")
	p.Check("stored", []byte(m.values["app"]))
	p.Check("rights", []byte(u.Get("app").Rights))
}

func TestPinned020Revoked(t *testing.T) {
	p := pinned.Open(t)
	u, m := newUsers("configured")
	set(t, u, Default, "resetpass >password")
	fixed := strings.NewReplacer(u.Get(Default).reset, "RANDOM")
	p.Check("stored", []byte(fixed.Replace(m.values[Default])))
	p.Check("revoked", []byte(fixed.Replace(m.Revoked())))
}

func TestPinned060Databases(t *testing.T) {
	u, m := newUsers()
	set(t, u, "app", "on nopass db=1,200 ~* +get (db=2 ~a* +get)")
	pinned.Open(t).Check("stored", []byte(m.values["app"]))
}
