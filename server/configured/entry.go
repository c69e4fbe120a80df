package configured

import (
	"context"
	"regexp"
	"time"
)

// entry is a user, the password or a setting, as the configuration has it.
type entry struct {
	name   string // in the node's memory, and among the cluster's memos
	title  string // for people
	value  string // a digest, unless it is a setting
	place  string // a file, a flag or a variable; "" for a default
	stored stored
}

// stored is what the cluster keeps for an entry.
type stored interface {
	// changedAt returns the time of the last change. It is zero if each node goes by its own configuration.
	changedAt() time.Time
	// isForAll reports whether an edit concerns all nodes even then.
	isForAll() bool
	// isInForce reports whether the cluster has the configured value.
	isInForce() bool
	// replace stores the configured value. former is the one that was configured before.
	replace(ctx context.Context, former string) error
	// overrule ends what an outdated configured value still does at this node.
	overrule(ctx context.Context) error
	// awaitsMembers reports whether finish is due once all members have configured this value.
	awaitsMembers() bool
	finish(ctx context.Context) error
}

var lineNumber = regexp.MustCompile(`:\d+$`)

// placeOf takes an origin of package config.
func placeOf(origin string) string {
	if origin == "default" {
		return ""
	}
	return lineNumber.ReplaceAllString(origin, "")
}
