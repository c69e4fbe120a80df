package configured

import (
	"context"
	"os"
	"regexp"
	"time"
)

// entry is a user, the password or a setting, as the configuration has it.
type entry struct {
	name  string // in the node's memory, and among the cluster's edits
	title string // for people
	value string // a digest, unless it is a setting
	source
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
	// replace stores the configured value. former is the one of the last start.
	replace(ctx context.Context, former string) error
	// overrule ends what an outdated configured value still does at this node.
	overrule(ctx context.Context) error
	// awaitsMembers reports whether finish is due once all members have configured this value.
	awaitsMembers() bool
	finish(ctx context.Context) error
}

// source says where a value comes from.
type source struct {
	place  string    // a file, a flag or a variable; "" for a default
	edited time.Time // of the file; otherwise zero
}

var lineNumber = regexp.MustCompile(`:\d+$`)

// sourceOf takes an origin of package config.
func sourceOf(origin string) source {
	if origin == "default" {
		return source{}
	} else if !lineNumber.MatchString(origin) {
		return source{place: origin}
	}
	return sourceOfFile(lineNumber.ReplaceAllString(origin, ""))
}

func sourceOfFile(path string) source {
	info, err := os.Stat(path)
	if err != nil {
		return source{place: path}
	}
	return source{path, info.ModTime()}
}

// verdict is what becomes of a configured value.
type verdict int

const (
	keep     verdict = iota // nothing changes
	keepOwn                 // it is an edit, and concerns only this node
	replace                 // it replaces the stored value
	overrule                // it is an edit, but the stored value is as new or newer
)

// facts is all that the rule needs to know of an entry. Times are zero if there is none.
type facts struct {
	isUser      bool
	isEdited    bool // the node remembers another value, or that it had no such user
	isKnownEdit bool // the last edit at any node has had this value
	isForAll    bool // see stored

	startedAt time.Time // the start that has read the remembered value
	editedAt  time.Time // the time of the file
	storedAt  time.Time // the last change of the stored value
}

// clockMargin allows for the clocks of two nodes, and for file systems that count whole seconds.
const clockMargin = 2 * time.Second

// decide is the rule.
func decide(f facts) verdict {
	isStored := !f.storedAt.IsZero()
	// Some tools give all files a fixed time. A time before the last start says nothing about an edit since then.
	hasTime := f.editedAt.After(f.startedAt)
	switch {
	case f.isUser && !isStored:
		return replace
	case !f.isEdited:
		return keep
	case !isStored && !f.isForAll:
		return keepOwn
	case isStored && (f.isKnownEdit || hasTime && f.storedAt.Sub(f.editedAt) > clockMargin):
		return overrule
	}
	return replace
}
