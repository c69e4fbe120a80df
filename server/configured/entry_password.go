package configured

import (
	"context"
	"slices"
	"time"

	"kvstore/config"
	"kvstore/server/acl"
)

const passwordName = "password"

// storedPassword implements stored for the passwords of the default user. They change node by node, so the
// former ones stay valid until all members have the new ones.
type storedPassword struct {
	o *Options
	acl.Hashes
}

func (o *Options) passwordEntry() entry {
	from, hashes := placeOf(o.Config.Origin("server.requirepass")), acl.HashesOf(o.Passwords())
	if file := o.Config.Server.RequirepassFile; file != "" {
		from = file
	}
	return entry{passwordName, "the password", string(hashes), from, storedPassword{o, hashes}}
}

func (p storedPassword) changedAt() time.Time {
	if !p.o.Users.StoresPasswords() {
		return time.Time{}
	}
	return p.o.Registry.ChangedAt(acl.Default)
}

func (p storedPassword) isForAll() bool  { return p.o.coversCluster() }
func (p storedPassword) isInForce() bool { return p.o.Users.AcceptsOnly(p.Hashes) }

func (p storedPassword) replace(ctx context.Context, former string) error {
	return p.o.Users.BeginRotation(ctx, acl.Hashes(former), p.Hashes)
}

func (p storedPassword) overrule(ctx context.Context) error { return p.o.Users.Revoke(ctx, p.Hashes) }
func (p storedPassword) awaitsMembers() bool                { return p.o.Users.RotatesTo(p.Hashes) }
func (p storedPassword) finish(ctx context.Context) error {
	return p.o.Users.EndRotation(ctx, p.Hashes)
}

// passwordByUser is the value of the password's entry if only the configured user default has a password.
const passwordByUser = "by user"

// passwordEntryBeside is passwordEntry for a configuration with some users. If one of them is a default user that
// needs a password, the configuration has not lost its password, even without server.requirepass.
func (o *Options) passwordEntryBeside(users []config.User) entry {
	e := o.passwordEntry()
	for _, u := range slices.Backward(users) { // the later one counts
		if u.Name != acl.Default {
			continue
		}
		if hashes, needsOne := o.Users.PasswordsOf(u.Rules); needsOne && e.value == "" {
			e.value, e.stored = passwordByUser, userPassword{storedPassword{o, hashes}}
		}
		break
	}
	return e
}

// userPassword implements stored for passwordByUser. It begins no rotation, and only keeps the nodes from opening.
type userPassword struct{ storedPassword }

func (userPassword) changedAt() time.Time { return time.Time{} }
func (userPassword) isForAll() bool       { return true }
func (p userPassword) isInForce() bool    { return !p.o.Users.Open() }
func (userPassword) awaitsMembers() bool  { return false }

func (p userPassword) replace(ctx context.Context, former string) error {
	return p.o.Users.KeepClosed(ctx, acl.Hashes(former), p.Hashes)
}
