package migrate

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"slices"
	"strings"
	"sync"

	"kvstore/resp/client"
)

// users holds the rules of each user.
type users map[string][]string

// usersOf reads the reply of ACL LIST. It leaves out the rules that always hold in kvstore.
func usersOf(r client.Reply) users {
	all := users{}
	for _, line := range r.Items {
		if words := strings.Split(string(line.Text), " "); len(words) > 2 { // ACL SETUSER joins the words of a selector
			all[words[1]] = slices.DeleteFunc(words[2:], func(rule string) bool { return rule == "alldbs" || rule == "sanitize-payload" })
		}
	}
	return all
}

func (u users) equal(other users) bool { return maps.EqualFunc(u, other, slices.Equal) }

// moreOpen says how the rules of a user in the target may allow more than those in the source, or returns "".
func moreOpen(target, source []string) string {
	rights := func(rules []string) string {
		return strings.Join(slices.DeleteFunc(slices.Clone(rules), func(rule string) bool {
			return strings.HasPrefix(rule, "#") || slices.Contains([]string{"on", "nopass", "resetchannels", "skip-sanitize-payload"}, rule)
		}), " ")
	}
	switch allowed := rights(source); {
	case !canLogIn(target):
	case !canLogIn(source):
		return "can log in to kvstore, but not to the source"
	case slices.Contains(target, "nopass") && !slices.Contains(source, "nopass"):
		return "needs a password at the source, but none in kvstore"
	case allowed != "~* &* +@all" && allowed != rights(target):
		return fmt.Sprintf("has the rights %q in kvstore, but %q at the source", rights(target), allowed)
	}
	return ""
}

func isLimitOfDatabases(rule string) bool {
	return rule == "resetdbs" || strings.HasPrefix(rule, "db=")
}

func canLogIn(rules []string) bool {
	return slices.Contains(rules, "on") && slices.ContainsFunc(rules, func(rule string) bool { return rule == "nopass" || strings.HasPrefix(rule, "#") })
}

// access keeps the users of the target equal to those of the source, which Redis does not replicate. It leaves
// alone the default user and the one of the move, because another password would lock out their clients.
// For one database it also leaves alone all users that it has not added. Any goroutine may use it.
type access struct {
	from *source
	file string // keeps the names in copied; "" for none
	out  io.Writer

	mu     sync.Mutex
	seen   users           // at the source, by the last copy
	hidden bool            // the source refuses to list them, and logs each attempt
	copied map[string]bool // the users that the move has set, and so may delete
	warned map[string]bool
}

func openAccess(from *source, file string, out io.Writer) (*access, error) {
	a := &access{from: from, file: file, out: out, copied: map[string]bool{}, warned: map[string]bool{}}
	if err := readJSON(file, &a.copied); !errors.Is(err, fs.ErrNotExist) {
		return a, onDisk(err)
	}
	return a, nil
}

// usersOf reads the reply of ACL LIST at the source.
func (a *access) usersOf(r client.Reply) users { return a.from.selection.renumber(usersOf(r)) }

// isForeign reports whether a user of the target belongs to another application. The caller holds mu.
func (a *access) isForeign(name string, have users) bool {
	return a.from.selection.isOne && have[name] != nil && !a.copied[name]
}

func (s *session) owns(user string) bool { return user == "default" || user == s.address.User }

// follow copies the users if they have changed. After the cut-over it only warns.
func (a *access) follow(to *session, switched bool) {
	a.mu.Lock()
	known, hidden := a.seen, a.hidden
	a.mu.Unlock()
	if hidden {
		return
	}
	switch replies, err := a.from.askAll(to.ctx, "ACL", "LIST"); {
	case err != nil && (switched || !isFatal(err)):
	case err == nil && known.equal(a.usersOf(replies[0])):
	case switched:
		a.warn([]string{"the users of the source have changed after the cut-over; make the same change in kvstore"})
	default:
		a.review(to, true)
	}
}

// review prints in which ways the target is more open than the source, and returns these lines. With copies it
// first copies the users.
func (a *access) review(to *session, copies bool) string {
	warnings := a.reviewUsers(to, copies)
	if secure := a.from.address.TLS; secure != nil && to.address.TLS == nil {
		warnings = append(warnings, "the source is reached by TLS, but kvstore without it; see server.tls_cert")
	} else if secure != nil && len(secure.Certificates) > len(to.address.TLS.Certificates) {
		warnings = append(warnings, "the source gets a certificate from its clients, but kvstore asks for none")
	}
	if names := a.disabledCommands(to); len(names) > 0 {
		warnings = append(warnings, "the source has renamed or turned off commands that kvstore runs; forbid them by ACL SETUSER: "+strings.Join(names, ", "))
	}
	return a.warn(warnings)
}

// warn returns the lines of all warnings, and prints the new ones.
func (a *access) warn(warnings []string) string {
	a.mu.Lock()
	defer a.mu.Unlock()
	var all strings.Builder
	for _, w := range warnings {
		if fmt.Fprintln(&all, "warning:", w); !a.warned[w] {
			a.warned[w] = true
			fmt.Fprintln(a.out, "warning:", w)
		}
	}
	return all.String()
}

// disabledCommands returns the dangerous commands of every Redis that only the target has.
func (a *access) disabledCommands(to *session) (names []string) {
	dangerous := strings.Fields("acl client config debug eval evalsha flushall flushdb keys monitor restore script shutdown sort swapdb sync")
	replies, err := a.from.askAll(to.ctx, append([]string{"COMMAND", "INFO"}, dangerous...)...)
	for i, name := range dangerous {
		if err == nil && replies[0].Item(i).Kind != '*' && to.commands[name] {
			names = append(names, strings.ToUpper(name))
		}
	}
	return names
}

func (a *access) reviewUsers(to *session, copies bool) (warnings []string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	replies, err := a.from.askAll(to.ctx, "ACL", "LIST")
	a.hidden = isFatal(err)
	if err != nil {
		return []string{fmt.Sprintf("users are not copied, so kvstore may be more open than the source: %v", err)}
	}
	want := a.usersOf(replies[0])
	if slices.ContainsFunc(replies, func(r client.Reply) bool { return !want.equal(a.usersOf(r)) }) {
		warnings = append(warnings, "the masters of the source have different users; kvstore gets those of the master with the first slots")
	}
	r, err := to.do("ACL", "LIST")
	if err != nil {
		warnings = append(warnings, fmt.Sprintf("kvstore does not list its users, and may be more open than the source: %v", err))
	}
	have := usersOf(r)
	for _, name := range slices.Sorted(maps.Keys(have)) {
		follows := !to.owns(name) && (want[name] != nil || a.copied[name])
		switch how := moreOpen(have[name], want[name]); {
		case a.isForeign(name, have) && !to.owns(name):
			if want[name] != nil && !slices.Equal(want[name], have[name]) {
				warnings = append(warnings, fmt.Sprintf("kvstore already has a user %q with other rules, and keeps it", name))
			}
		case how != "" && !follows:
			warnings = append(warnings, fmt.Sprintf("the user %q %s; ACL SETUSER changes that", name, how))
		}
	}
	if copies {
		warnings = append(warnings, a.copy(to, want, have)...)
	}
	return warnings
}

// copy sets the users of the source. It deletes its earlier copy of a user that is gone, or whose new rules
// the target refuses.
func (a *access) copy(to *session, want, have users) (warnings []string) {
	before, stale := maps.Clone(a.copied), maps.Clone(a.copied)
	for _, name := range slices.Sorted(maps.Keys(want)) {
		if a.isForeign(name, have) {
			continue
		}
		if a.from.selection.isOne && !to.owns(name) && !slices.ContainsFunc(want[name], isLimitOfDatabases) {
			warnings = append(warnings, fmt.Sprintf("the user %q may use all databases of kvstore; after the move, limit it by ACL SETUSER with db=%d", name, to.dbs.to))
		}
		var err error
		if !to.owns(name) && !slices.Equal(want[name], have[name]) {
			_, err = to.do(append([]string{"ACL", "SETUSER", name, "reset"}, want[name]...)...)
		}
		if err != nil {
			warnings = append(warnings, fmt.Sprintf("the user %q is not copied: %v", name, err))
			continue
		}
		a.copied[name] = true
		delete(stale, name)
	}
	for name := range stale {
		if to.owns(name) {
			continue
		}
		if _, err := to.do("ACL", "DELUSER", name); err != nil {
			warnings = append(warnings, fmt.Sprintf("the user %q keeps its old rights in kvstore: %v", name, err))
			continue
		}
		delete(a.copied, name)
		fmt.Fprintf(a.out, "the user %q is deleted in kvstore\n", name)
	}
	if a.seen = want; a.file != "" && !maps.Equal(before, a.copied) {
		if err := writeJSON(a.file, a.copied, true); err != nil {
			warnings = append(warnings, onDisk(err).Error())
		}
	}
	return warnings
}
