package configured

import (
	"context"
	"strconv"
	"strings"
	"time"

	"kvstore/config"
)

const userPrefix = "user "

func isUser(name string) bool { return strings.HasPrefix(name, userPrefix) }

// storedUser implements stored. A deleted user counts as stored.
type storedUser struct {
	o *Options
	config.User
}

// userEntries returns one entry for each name. Of two users with one name the later one counts.
func (o *Options) userEntries(users []config.User) (entries []entry) {
	last := map[string]int{}
	for i, u := range users {
		last[u.Name] = i
	}
	for i, u := range users {
		if last[u.Name] == i {
			entries = append(entries, entry{userPrefix + u.Name, "the user " + strconv.Quote(u.Name), o.Users.Digest(u.Name, u.Rules),
				placeOf(u.Origin), storedUser{o, u}})
		}
	}
	return entries
}

func (u storedUser) changedAt() time.Time { return u.o.Registry.ChangedAt(u.Name) }
func (u storedUser) isForAll() bool       { return true }
func (u storedUser) isInForce() bool      { return u.o.Users.Has(u.Name, u.Rules) }

func (u storedUser) replace(ctx context.Context, _ string) error {
	if u.isInForce() && !u.changedAt().IsZero() {
		return nil
	}
	return u.o.Users.Set(ctx, u.Name, u.Rules)
}

func (storedUser) overrule(context.Context) error { return nil }
func (storedUser) awaitsMembers() bool            { return false }
func (storedUser) finish(context.Context) error   { return nil }

// versionOfUser returns a number that each change of a user alters, or 0 if there has been none. It takes the name
// of a user or of its entry.
func (o *Options) versionOfUser(name string) int64 {
	if at := o.Registry.ChangedAt(strings.TrimPrefix(name, userPrefix)); !at.IsZero() {
		return at.UnixNano()
	}
	return 0
}
