package acl

import (
	"context"
	"crypto/rand"
	"slices"
	"strings"
)

// A rotation gives the default user the passwords of an edited configuration. It begins when a majority has them,
// and all nodes accept them from then on. The former ones end when the last node has them. Any other change of the
// passwords in between is newer, and ends the rotation where it stands.

// Hashes names a set of passwords: their hashes in order, with spaces between them.
type Hashes string

// HashesOf returns the hashes of some passwords.
func HashesOf(passwords []string) Hashes {
	var list []string
	for _, password := range passwords {
		list = append(list, hash(password))
	}
	return joinHashes(list)
}

func joinHashes(list []string) Hashes {
	return Hashes(strings.Join(slices.Compact(slices.Sorted(slices.Values(list))), " "))
}

func (h Hashes) list() []string { return strings.Fields(string(h)) }

// rotationTo returns User.rotation for the present passwords and the next ones.
func (u *User) rotationTo(next Hashes) string {
	return hash(strings.Join([]string{string(next), string(joinHashes(u.Passwords)), u.reset}, separator))
}

func (u *Users) storedDefault() *User { return (*u.accounts.Load())[Default].User() }

// StoresPasswords reports whether the cluster has a say in the passwords of the default user.
func (u *Users) StoresPasswords() bool {
	d := u.storedDefault()
	return !d.noPassword || d.reset != "" || d.rotation != ""
}

// AcceptsOnly reports whether these are all the passwords of the default user at this node.
func (u *Users) AcceptsOnly(h Hashes) bool {
	d := u.Get(Default)
	return joinHashes(d.Passwords) == h && d.noPassword == (h == "")
}

// Accepts reports whether there are passwords, and the default user has them all at this node.
func (u *Users) Accepts(h Hashes) bool {
	valid := u.Get(Default).Passwords
	return h != "" && !slices.ContainsFunc(h.list(), func(one string) bool { return !slices.Contains(valid, one) })
}

// AcceptAlso gives further passwords to the default user, while it needs one. They are not stored.
func (u *Users) AcceptAlso(offered func() Hashes) { u.offered.Store(&offered) }

// BeginRotation begins a rotation from the former configured passwords. A configuration that loses its
// password does not remove one that a command has set.
func (u *Users) BeginRotation(ctx context.Context, former, next Hashes) error {
	return u.changeDefault(ctx, func(d *draft) {
		isOther := func(h string) bool { return !slices.Contains(former.list(), h) }
		if next == "" && (slices.ContainsFunc(d.Passwords, isOther) || !d.noPassword && len(d.Passwords) == 0) {
			return
		}
		d.isConfigured = d.isPristine()
		// The other nodes stay open until they get their first password. After a reset they may have revoked it.
		if isFirst := former == "" && d.noPassword && d.reset == ""; !isFirst && next != "" {
			d.Passwords, d.noPassword = including(d.Passwords, next.list()...), false
		}
		d.rotation = d.rotationTo(next)
	})
}

// RotatesTo reports whether a rotation to these passwords is under way.
func (u *Users) RotatesTo(next Hashes) bool {
	d := u.storedDefault()
	return d.rotation != "" && d.rotation == d.rotationTo(next)
}

// EndRotation removes all other passwords, also those of a node that joins later with an old configuration.
func (u *Users) EndRotation(ctx context.Context, next Hashes) error {
	reset := rand.Text()
	return u.changeDefault(ctx, func(d *draft) {
		if d.rotation == d.rotationTo(next) {
			d.Passwords, d.noPassword, d.reset, d.rotation = next.list(), next == "", reset, ""
		}
	})
}

// Revoke ends configured passwords that are older than the last rule which has removed all passwords.
func (u *Users) Revoke(ctx context.Context, h Hashes) error {
	d := u.storedDefault()
	outdated := slices.DeleteFunc(h.list(), func(one string) bool { return slices.Contains(d.Passwords, one) || slices.Contains(d.revoked, one) })
	if d.reset == "" || len(outdated) == 0 || u.RotatesTo(h) {
		return nil
	}
	return u.changeDefault(ctx, func(d *draft) { d.revoked = including(d.revoked, outdated...) })
}

// PasswordsOf returns the passwords that valid rules give to a new default user, and whether it needs one.
func (u *Users) PasswordsOf(rules []string) (h Hashes, needsOne bool) {
	stored, _ := u.catalog.edit(Default, "", rules, nil, "")
	d := newDraft(Default, stored)
	return joinHashes(d.Passwords), !d.noPassword
}

// KeepClosed stores the next passwords if only the former configured ones have protected the default user.
func (u *Users) KeepClosed(ctx context.Context, former, next Hashes) error {
	revoked := u.storedDefault().revoked
	if !slices.ContainsFunc(former.list(), func(h string) bool { return !slices.Contains(revoked, h) }) {
		return nil
	}
	return u.changeDefault(ctx, func(d *draft) {
		if d.noPassword {
			d.Passwords, d.noPassword = next.list(), false
		}
	})
}

func (u *Users) changeDefault(ctx context.Context, edit func(*draft)) error {
	return u.change(ctx, func(current func(string) string) (map[string]string, error) {
		d := newDraft(Default, current(Default))
		before := d.encode()
		if edit(d); d.encode() == before {
			return nil, nil
		}
		return map[string]string{Default: d.encode()}, nil
	})
}
