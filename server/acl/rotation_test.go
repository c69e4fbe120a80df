package acl

import (
	"errors"
	"slices"
	"strings"
	"testing"
)

func TestRotation(t *testing.T) {
	// The passwords are letters. Another node edits its configuration from former to next, and this one keeps former.
	for _, c := range []struct{ former, before, next, meanwhile, during, after string }{
		{former: "a", next: "b", during: "ab", after: "b"},
		{former: "a", before: "resetpass >c", next: "b", during: "bc", after: "b"},
		{former: "a", next: "b", meanwhile: "resetpass >c", during: "c", after: "c"},
		{former: "", next: "b", during: "abc", after: "b"},
		{former: "", before: "nopass", next: "b", during: "b", after: "b"},
		{former: "a", next: "", during: "a", after: "abc"},
		{former: "a", before: "resetpass >c", next: "", during: "c", after: "c"},
		{former: "a", before: "resetpass", next: "", during: "", after: ""},
	} {
		u, _ := newUsers(strings.Fields(c.former)...)
		valid := func() string {
			return strings.Join(slices.DeleteFunc([]string{"a", "b", "c"}, func(p string) bool { return u.Login(Default, p) == nil }), "")
		}
		next := HashesOf(strings.Fields(c.next))
		set(t, u, Default, c.before)
		byCommand := u.Exist() || c.meanwhile != ""
		err := u.BeginRotation(t.Context(), HashesOf(strings.Fields(c.former)), next)
		if c.meanwhile != "" {
			set(t, u, Default, c.meanwhile)
		}
		during := valid()
		if err = errors.Join(err, u.EndRotation(t.Context(), next)); err != nil || during != c.during || valid() != c.after {
			t.Errorf("%+v: valid are %q, and then %q: %v", c, during, valid(), err)
		}
		if u.Exist() != byCommand || u.RotatesTo(next) {
			t.Errorf("%+v: users exist: %v; the rotation goes on: %v", c, u.Exist(), u.RotatesTo(next))
		}
	}
}
