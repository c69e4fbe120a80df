package configured

import (
	"context"
	"time"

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
	from, hashes := sourceOf(o.Config.Origin("server.requirepass")), acl.HashesOf(o.Passwords())
	if file := o.Config.Server.RequirepassFile; file != "" {
		from = sourceOfFile(file)
	}
	return entry{passwordName, "the password", string(hashes), from, storedPassword{o, hashes}}
}

func (p storedPassword) changedAt() time.Time {
	if !p.o.Users.StoresPasswords() {
		return time.Time{}
	}
	return p.o.Node.Users().ChangedAt(acl.Default)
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
