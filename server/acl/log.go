package acl

import (
	"slices"
	"strings"
	"sync"
	"time"
)

// Reason says what was denied. Of two selectors, the one with the higher reason came closer to
// allowing a command.
type Reason uint8

// The reasons. Allowed is none.
const (
	Allowed Reason = iota
	DeniedAuth
	DeniedDatabase
	DeniedCommand
	DeniedKey
	DeniedChannel
	Reasons // above all reasons
)

func (r Reason) String() string {
	return [Reasons]string{"", "auth", "database", "command", "key", "channel"}[r]
}

// Incident is what was denied to whom.
type Incident struct {
	Reason  Reason
	Context string // toplevel, multi, lua or admin
	Object  string // the command, database, key or channel
	User    string
}

// Entry counts equal incidents.
type Entry struct {
	Incident
	ID, Count        int64
	Created, Updated time.Time
	Client           string // the last one, as in CLIENT LIST
}

const (
	// DefaultLogLimit is the number of entries until SetLimit changes it.
	DefaultLogLimit = 128
	// MaxLogText limits each text of an entry, because clients choose them.
	MaxLogText = 1024
	// An incident joins an equal one among the last groupAmong entries that is at most groupWithin old.
	groupAmong  = 10
	groupWithin = time.Minute
)

// Log is the content of ACL LOG on one node.
type Log struct {
	mu      sync.Mutex // guards all fields
	limit   int
	nextID  int64
	entries []Entry // oldest first
	totals  [Reasons]int64
}

// SetLimit sets the number of entries that the log keeps.
func (l *Log) SetLimit(n int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.limit = n
}

// Add records an incident.
func (l *Log) Add(what Incident, client string) {
	cut := func(s string) string { return strings.Clone(s[:min(len(s), MaxLogText)]) }
	what.Object, what.User = cut(what.Object), cut(what.User)
	l.mu.Lock()
	defer l.mu.Unlock()
	now, from := time.Now(), max(0, len(l.entries)-groupAmong)
	e := Entry{Incident: what, ID: l.nextID, Created: now}
	if i := slices.IndexFunc(l.entries[from:], func(e Entry) bool { return e.Incident == what && now.Sub(e.Updated) <= groupWithin }); i >= 0 {
		e = l.entries[from+i]
		l.entries = slices.Delete(l.entries, from+i, from+i+1)
	} else {
		l.nextID++
	}
	e.Count, e.Updated, e.Client = e.Count+1, now, cut(client)
	l.entries = append(l.entries, e)
	l.entries = l.entries[max(0, len(l.entries)-l.limit):]
	l.totals[what.Reason]++
}

// Last returns the last n entries, newest first.
func (l *Log) Last(n int) []Entry {
	l.mu.Lock()
	defer l.mu.Unlock()
	last := slices.Clone(l.entries[max(0, len(l.entries)-n):])
	slices.Reverse(last)
	return last
}

// Reset removes all entries. The totals remain.
func (l *Log) Reset() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.entries = nil
}

// Total returns the number of incidents with a reason since the start.
func (l *Log) Total(r Reason) int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.totals[r]
}
