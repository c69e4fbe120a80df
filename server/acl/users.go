package acl

import (
	"context"
	"crypto/rand"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync/atomic"

	"kvstore/cluster/node/registry"
)

// Store keeps the users of a cluster; see registry.Registry.
type Store interface {
	Change(ctx context.Context, edit registry.Edit) error
	Watch(fn func([]registry.Update))
	// Revoked returns what SaveRevoked has stored last. It belongs to this node alone.
	Revoked() string
	SaveRevoked(string)
}

// Account is a user over time, from its creation to its deletion.
type Account struct{ user atomic.Pointer[User] }

// Fixed returns an account whose user never changes.
func Fixed(u *User) *Account {
	a := new(Account)
	a.user.Store(u)
	return a
}

// User returns the user's current rights.
func (a *Account) User() *User { return a.user.Load() }

// Users holds the users of a node.
type Users struct {
	// Log records denied commands and logins.
	Log Log

	catalog    *Catalog
	store      Store
	configured func() []string
	accounts   atomic.Pointer[map[string]*Account] // a change replaces the map
	exist      atomic.Bool
	changed    atomic.Pointer[func()]
	offered    atomic.Pointer[func() Hashes]
}

// NewUsers returns users that follow a store. Without a store there is only the default user.
// configured returns the passwords that the configuration gives to that user.
func NewUsers(catalog *Catalog, store Store, configured func() []string) *Users {
	u := &Users{catalog: catalog, store: store, configured: configured}
	u.Log.SetLimit(DefaultLogLimit)
	u.accounts.Store(&map[string]*Account{})
	u.update([]registry.Update{{Name: Default}})
	if store != nil {
		store.Watch(u.update)
	}
	return u
}

// OnChange has fn called after each change of an existing user. fn must not block.
func (u *Users) OnChange(fn func()) { u.changed.Store(&fn) }

// update puts changes of the store in force. If this node learns of a change late, connections may
// have used old passwords or rights meanwhile. So the account ends as with a deletion.
func (u *Users) update(updates []registry.Update) {
	accounts, affectsClients := maps.Clone(*u.accounts.Load()), false
	for _, up := range updates {
		next, deleted := u.catalog.decode(up.Name, up.Value), up.Value == "" && up.Name != Default
		u.revokeConfigured(next)
		a := accounts[up.Name]
		affectsClients = affectsClients || a != nil
		if a != nil && (deleted || up.Late && a.User().encode() != next.encode()) {
			gone := u.catalog.decode(up.Name, "off")
			gone.Gone, gone.Outdated = true, up.Late
			a.user.Store(gone)
			delete(accounts, up.Name)
		}
		if deleted {
			continue
		}
		if accounts[up.Name] == nil {
			accounts[up.Name] = new(Account)
		}
		accounts[up.Name].user.Store(next)
	}
	u.exist.Store(len(accounts) > 1 || !accounts[Default].User().isPristine())
	u.accounts.Store(&accounts)
	if fn := u.changed.Load(); fn != nil && affectsClients {
		(*fn)()
	}
}

// revokeConfigured applies a rule that has removed all passwords of the default user. Only this node
// knows its configured passwords, so it revokes them itself when it first sees the rule. It stores the
// name of the rule and the hashes, so that passwords which it is given later are valid.
func (u *Users) revokeConfigured(user *User) {
	if user.reset == "" {
		return
	}
	reset, list, _ := strings.Cut(u.store.Revoked(), " ")
	hashes := strings.Fields(list)
	if reset != user.reset {
		hashes = including(hashes, u.configuredHashes(user.Name)...)
		u.store.SaveRevoked(user.reset + " " + strings.Join(hashes, " "))
	}
	user.revoked = including(user.revoked, hashes...)
}

// Exist reports whether a user was created, or a command has changed the default user.
func (u *Users) Exist() bool { return u.exist.Load() }

// Names returns the names of all users in order.
func (u *Users) Names() []string { return slices.Sorted(maps.Keys(*u.accounts.Load())) }

// Get returns a user with all its passwords, or nil.
func (u *Users) Get(name string) *User {
	_, user := u.find(name)
	return user
}

func (u *Users) find(name string) (*Account, *User) {
	a := (*u.accounts.Load())[name]
	if a == nil {
		return nil, nil
	}
	user := a.User().withConfigured(u.configuredHashes(name))
	if offered := u.offered.Load(); offered != nil && name == Default && !user.noPassword {
		user = user.withConfigured((*offered)().list())
	}
	return a, user
}

func (u *Users) configuredHashes(name string) (hashes []string) {
	if name == Default {
		for _, password := range u.configured() {
			hashes = append(hashes, hash(password))
		}
	}
	return hashes
}

// Initial returns the account of a new connection, and whether it may be used without a login.
func (u *Users) Initial() (a *Account, open bool) {
	a, user := u.find(Default)
	return a, user.enabled && user.noPassword
}

// Open reports whether clients need no login.
func (u *Users) Open() bool {
	_, open := u.Initial()
	return open
}

// Login returns the account of an enabled user with this password, or nil.
func (u *Users) Login(name, password string) *Account {
	given := hash(password) // first, so that the time does not tell whether the user exists
	if a, user := u.find(name); a != nil && user.accepts(given) {
		return a
	}
	return nil
}

// Logins returns the hashes of the passwords with which users that may do something can log in, those
// of the default user first. anybody says that one of these users needs no password.
func (u *Users) Logins(may func(*User) bool) (hashes []string, anybody bool) {
	add := func(name string) {
		if user := u.Get(name); user != nil && user.enabled && may(user) {
			hashes, anybody = append(hashes, user.Passwords...), anybody || user.noPassword
		}
	}
	add(Default)
	for name := range *u.accounts.Load() {
		if anybody {
			break
		}
		if name != Default {
			add(name)
		}
	}
	return hashes, anybody
}

// WithRights returns a user with the Rights that another node has sent.
func (u *Users) WithRights(rights string) *User {
	name, rules, _ := strings.Cut(rights, separator)
	if a := (*u.accounts.Load())[name]; a != nil {
		if own := a.User(); own.Rights == rights {
			return own
		}
	}
	return u.catalog.decode(name, "off"+separator+rules)
}

// Set creates or changes a user on all nodes. If a rule is wrong, none is applied.
func (u *Users) Set(ctx context.Context, name string, rules []string) error {
	size := len(name)
	for _, rule := range rules {
		size += len(rule) + 1
	}
	switch {
	case size > MaxUserBytes:
		return errTooLong
	case hasSpace(name):
		return errName
	}
	reset := ""
	if name == Default {
		reset = rand.Text()
	}
	return u.change(ctx, func(current func(string) string) (map[string]string, error) {
		stored := strings.Replace(current(name), separator+configuredMark, "", 1)
		next, err := u.catalog.edit(name, stored, rules, u.configuredHashes(name), reset)
		return map[string]string{name: next}, err
	})
}

// Has reports whether Set would leave a user as this node has it.
func (u *Users) Has(name string, rules []string) bool {
	a := (*u.accounts.Load())[name]
	if a == nil {
		return false
	}
	stored := a.User().encode()
	next, err := u.catalog.edit(name, stored, rules, u.configuredHashes(name), a.User().reset)
	return err == nil && next == stored
}

// Digest returns a text that is the same for all valid rules that make the same new user.
func (u *Users) Digest(name string, rules []string) string {
	stored, _ := u.catalog.edit(name, "", rules, nil, "")
	return hash(newDraft(name, stored).String())
}

// Delete deletes users on all nodes, and returns how many of them existed.
func (u *Users) Delete(ctx context.Context, names []string) (deleted int, err error) {
	if slices.Contains(names, Default) {
		return 0, errDeleteDefault
	}
	err = u.change(ctx, func(current func(string) string) (map[string]string, error) {
		values := map[string]string{}
		deleted = 0
		for _, name := range names {
			if _, repeated := values[name]; !repeated && current(name) != "" {
				deleted++
			}
			values[name] = ""
		}
		return values, nil
	})
	return deleted, err
}

// AdoptConfigured makes the configured passwords the only ones of the default user, as CONFIG SET
// requirepass does in Redis. That involves other nodes only if rules have changed its passwords.
func (u *Users) AdoptConfigured(ctx context.Context) error {
	if a, _ := u.Initial(); a.User().noPassword && len(a.User().revoked) == 0 {
		return nil
	}
	return u.change(ctx, func(current func(string) string) (map[string]string, error) {
		next, err := u.catalog.edit(Default, current(Default), append([]string{"nopass"}, prefixed("#", u.configuredHashes(Default))...), nil, "")
		return map[string]string{Default: next}, err
	})
}

// DropAdopted takes a password that is no longer configured from the default user, if AdoptConfigured has stored it
// beside those that still are.
func (u *Users) DropAdopted(ctx context.Context, password string) error {
	a, _ := u.Initial()
	stored, configured, former := a.User().Passwords, u.configuredHashes(Default), hash(password)
	isAdopted := slices.Contains(stored, former) && slices.ContainsFunc(configured, func(h string) bool { return slices.Contains(stored, h) })
	if !isAdopted || slices.Contains(configured, former) {
		return nil
	}
	return u.changeDefault(ctx, func(d *draft) {
		d.Passwords = slices.DeleteFunc(d.Passwords, func(h string) bool { return h == former })
	})
}

func (u *Users) change(ctx context.Context, edit registry.Edit) error {
	if u.store == nil {
		return errors.New("this server cannot store users")
	}
	return u.store.Change(ctx, edit)
}
