package acl

import (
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
