package command

import (
	"context"
	"slices"
	"strings"

	"kvstore/config"
	"kvstore/server/acl"
)

// SharedSettings changes settings for all nodes.
type SharedSettings interface {
	// Try returns the configuration or the error that Config.Set would give.
	Try(changes [][2]string) (next *config.Config, at int, err error)
	// Override stores values at a majority of the nodes, and puts them in force at all that answer.
	Override(ctx context.Context, values map[string]string) error
}

const passwordKey = "server.requirepass"

// share makes the changes that concern all nodes, and returns those that are left to this one. After false it has replied.
func (c *Ctx) share(ctx context.Context, changes []change) (local []change, ok bool) {
	next, at, err := c.Env.Shared.Try(pairsOf(changes))
	if err != nil {
		c.configRefused(changes[at].asked, err.Error())
		return nil, false
	}
	shared, overrides := next.Scoped(), map[string]string{}
	for _, ch := range changes {
		if value, isShared := shared[ch.key]; isShared && ch.asked != ch.key {
			overrides[ch.key] = value
		} else {
			local = append(local, ch)
		}
	}
	if len(overrides) > 0 {
		c.Err = c.Env.Shared.Override(ctx, overrides)
	}
	if len(local) > 0 {
		local = append(local, c.notInForce(changes, overrides)...)
	}
	if c.Err == nil && replacesPassword(changes) {
		rules := []string{"resetpass", ">" + next.Server.Requirepass}
		if next.Server.Requirepass == "" {
			rules = []string{"nopass"}
		}
		c.Err = c.Env.Users.Set(ctx, acl.Default, rules)
	}
	return local, c.Err == nil
}

// notInForce returns the overrides that this node could not take by themselves. tls-auth-clients, for one, needs the
// path of the authority that comes with it.
func (c *Ctx) notInForce(changes []change, overrides map[string]string) []change {
	return slices.DeleteFunc(slices.Clone(changes), func(ch change) bool {
		value, isOverride := overrides[ch.key]
		return !isOverride || c.ownSetting(ch.key) == value
	})
}

// replacesPassword reports whether the changes name a password only as Redis does. With a setting of kvstore beside it,
// an operator rotates the password node by node, and the old one must stay valid.
func replacesPassword(changes []change) bool {
	return slices.ContainsFunc(changes, func(ch change) bool { return ch.asked == "requirepass" }) &&
		!slices.ContainsFunc(changes, func(ch change) bool { return strings.HasPrefix(ch.asked, passwordKey) })
}
