package configured

import (
	"crypto/sha256"
	"encoding/hex"
	"slices"
)

// verdict is what becomes of a configured value.
type verdict int

const (
	keep     verdict = iota // nothing changes
	propose                 // it is an edit that no majority has
	replace                 // it replaces the stored value
	overrule                // it is new at this node, but the stored value is as new or newer
)

// majority is what the cluster remembers of an entry. It is stored as JSON.
type majority struct {
	Value string `json:"value"` // of the last majority
	// Holders is how many voters configure the entry. It is 0 if there is no Value.
	Holders int      `json:"holders"`
	Former  []string `json:"former,omitempty"` // the fingerprints of the values before, the oldest first
	Cluster uint64   `json:"cluster"`          // a restore gives the cluster another ID
	// Dropped is the version that a user had when the last configuration dropped it, or 0.
	Dropped int64 `json:"dropped,omitempty"`
	// MostHolders is the peak of Holders. Files drop a user one by one, so Holders is mostly 1 in the end.
	MostHolders int `json:"most_holders,omitempty"`
}

// mostFormer bounds majority.Former.
const mostFormer = 16

func fingerprint(value string) string {
	sum := sha256.Sum256([]byte(value))
	return hex.EncodeToString(sum[:4])
}

func (t majority) hasValue() bool { return t.Holders > 0 }

func (t majority) is(value string) bool { return t.hasValue() && t.Value == value }

func (t majority) hasHad(value string) bool { return slices.Contains(t.Former, fingerprint(value)) }

// dropped returns the memo of a user with a version, whom no voter configures any more.
func (t majority) dropped(version int64) majority {
	return majority{Former: t.history(), Dropped: version, MostHolders: t.MostHolders}
}

// history returns Former for a memo that no longer has the Value.
func (t majority) history() []string {
	if !t.hasValue() {
		return t.Former
	}
	former := append(slices.Clone(t.Former), fingerprint(t.Value))
	return former[max(len(former)-mostFormer, 0):]
}

// count is how the voters stand to a value.
type count struct {
	voters  int
	silent  int // they have not answered
	holders int // they configure the entry
	agreed  int // they have the value
	editors int // they have it by an edit on which they have not decided yet
}

// facts is all that the rule needs to know of an entry.
type facts struct {
	count
	value   string
	last    majority
	cluster uint64

	isUser    bool
	isDefault bool // the configuration does not mention it
	isEdited  bool // the node remembers another value, or that it had no such user
	isSpent   bool // a file has put the value in force already, as by ACL LOAD
	isStored  bool
	isForAll  bool // see stored
}

// decision is the result of the rule.
type decision struct {
	verdict
	next   majority
	isOpen bool // the silent voters could make a majority
}

// decide is the rule.
func decide(f facts) decision {
	d, electors := decision{next: f.last}, f.electors()
	d.next.Dropped = 0 // this node configures the entry
	hasMajority := 2*f.agreed > electors
	if hasMajority {
		d.next = f.nextMajority(electors)
	} else {
		d.isOpen = f.silent > 0 && 2*(f.agreed+f.silent) > electors
	}
	switch {
	case f.isNewUser():
		d.verdict = replace
	case !f.isStored && !f.isForAll: // each node goes by its own configuration
	case hasMajority && f.isChange():
		d.verdict = replace
	case !f.isEdited:
	case hasMajority || f.last.is(f.value) || f.last.hasHad(f.value):
		d.verdict = overrule
	default:
		d.verdict = propose
	}
	return d
}

func (f facts) isNewUser() bool { return f.isUser && !f.isStored }

// electors returns of how many voters the value needs a majority.
func (f facts) electors() int {
	switch {
	case !f.isUser:
		return f.voters
	case f.last.is(f.value) && f.silent == 0: // the others have dropped the user
		return f.holders
	case f.last.hasValue(): // those who are silent, or have dropped the user since, still count
		return max(f.holders, min(f.last.Holders, f.voters))
	case f.last.hasHad(f.value): // all have dropped the user, so this may be an old file
		return max(f.holders, min(f.last.MostHolders, f.voters))
	case f.isEdited || f.isNewUser():
		return f.holders
	}
	return f.holders + f.silent
}

// isChange reports whether the value of a majority is newer than the stored one.
func (f facts) isChange() bool {
	switch isRestored := f.last.Cluster != f.cluster; {
	case f.last.is(f.value), f.isSpent && f.isStored:
		return false
	case !f.last.hasValue():
		return f.editors > 0
	case f.last.hasHad(f.value):
		return f.editors > 0 && !isRestored
	}
	return f.editors > 0 || !f.isDefault
}

// nextMajority returns what the cluster remembers once a majority has the value.
func (f facts) nextMajority(electors int) majority {
	former := f.last.Former
	if !f.last.is(f.value) {
		former = f.last.history()
	}
	return majority{Value: f.value, Holders: electors, MostHolders: max(f.last.MostHolders, electors), Former: former, Cluster: f.cluster}
}
