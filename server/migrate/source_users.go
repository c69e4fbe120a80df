package migrate

import (
	"cmp"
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
	if !slices.ContainsFunc(all["default"], isRuleOfChannels) { // Redis 6.0 lets each user use all channels
		for name, rules := range all {
			all[name] = slices.Insert(rules, max(0, slices.IndexFunc(rules, isFirstRuleOfCommands)), "&*")
		}
	}
	return all
}

func (u users) equal(other users) bool { return maps.EqualFunc(u, other, slices.Equal) }

func isRuleOfChannels(rule string) bool {
	return rule == "resetchannels" || strings.HasPrefix(rule, "&")
}

// isFirstRuleOfCommands reports whether a word of ACL LIST begins the commands of a user or of a selector.
func isFirstRuleOfCommands(rule string) bool {
	return slices.Contains([]string{"+@all", "-@all"}, strings.TrimSuffix(rule, ")"))
}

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
		return "can log in to the target, but not to the source"
	case slices.Contains(target, "nopass") && !slices.Contains(source, "nopass"):
		return "needs a password at the source, but none at the target"
	case allowed != "~* &* +@all" && allowed != rights(target):
		return fmt.Sprintf("has the rights %q at the target, but %q at the source", rights(target), allowed)
	}
	return ""
}

// passwordsOf returns the rules by which a user logs in, in order.
func passwordsOf(rules []string) []string {
	if !canLogIn(rules) {
		return nil
	}
	return slices.DeleteFunc(slices.Sorted(slices.Values(rules)), func(rule string) bool { return rule != "nopass" && !strings.HasPrefix(rule, "#") })
}

// compareUser compares the rules of a user that is not copied. The operator has given the password of the default user
// in an address, so it may differ. A user that only the target has is the operator's choice, if it has a password.
func (f *findings) compareUser(name string, target, source []string) {
	how := moreOpen(target, source)
	isChosen := source == nil && !slices.Contains(target, "nopass") || moreOpen(target, withoutLimitsOfProvider(source)) == ""
	switch lacksLogin := canLogIn(source) && !slices.Equal(passwordsOf(target), passwordsOf(source)); {
	case how != "" && isChosen:
		f.warn("the user %q %s; ACL SETUSER changes that", name, how)
	case how != "":
		f.addGap(gapOfUser(name), "the user %q %s; ACL SETUSER changes that", name, how)
	case lacksLogin && name != "default":
		f.addGap(gapOfUser(name), "the user %q has other passwords at the target, or cannot log in there; ACL SETUSER changes that", name)
	}
}

func canLogIn(rules []string) bool {
	return slices.Contains(rules, "on") && slices.ContainsFunc(rules, func(rule string) bool { return rule == "nopass" || strings.HasPrefix(rule, "#") })
}

// access keeps the users of the target equal to those of the source, which Redis does not replicate. It leaves
// alone the default user and the one of the move, because another password would lock out their clients.
// For one database it also leaves alone all users that it has not added. Any goroutine may use it.
type access struct {
	from  *source
	check func(name string, rules []string) error // see MoveOptions.CheckUser
	file  string                                  // keeps the names in copied; "" for none
	out   io.Writer

	mu     sync.Mutex
	seen   users           // at the source, by the last copy
	hidden bool            // the source refuses to list them, and logs each attempt
	copied map[string]bool // the users that the move has set, and so may delete
	warned map[string]bool
}

func openAccess(from *source, check func(string, []string) error, file string, out io.Writer) (*access, error) {
	a := &access{from: from, check: check, file: file, out: out, copied: map[string]bool{}, warned: map[string]bool{}}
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
		a.announce(findings{warnings: []string{"the users of the source have changed after the cut-over; make the same change in kvstore"}})
	default:
		a.update(to)
	}
}

// update copies the users, and prints what a verdict would say of them. The next call repeats a copy that has failed.
func (a *access) update(to *session) {
	f, _ := a.review(to, true)
	a.announce(f)
}

// announce prints the findings that are new.
func (a *access) announce(f findings) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, line := range f.lines() {
		if !a.warned[line] {
			a.warned[line] = true
			fmt.Fprint(a.out, line)
		}
	}
}

// review finds the ways in which the target is more open than the source, or lacks a user. With copies it first
// copies the users.
func (a *access) review(to *session, copies bool) (findings, error) {
	f, err := a.reviewUsers(to, copies)
	if secure := a.from.address.TLS; secure != nil && to.address.TLS == nil {
		f.addGap(gapTLS, "the source is reached by TLS, but kvstore without it; see server.tls_cert")
	} else if secure != nil && len(secure.Certificates) > len(to.address.TLS.Certificates) {
		f.addGap(gapTLS, "the source gets a certificate from its clients, but kvstore asks for none")
	}
	return f, err
}

func (a *access) reviewUsers(to *session, copies bool) (f findings, err error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	replies, err := a.from.askAll(to.ctx, "ACL", "LIST")
	if a.hidden = isFatal(err); a.hidden {
		if !a.from.isKvrocks { // it has no users
			f.addGap(gapUsers, "users are not copied, so kvstore may lack one, or be more open than the source: %v", err)
		}
		if a.from.address.Password != "" && to.address.Password == "" {
			f.addGap(gapOfUser("default"), "the source is reached with a password, but kvstore without one; see server.requirepass")
		}
		return f, nil
	} else if err != nil {
		return f, err
	}
	want := a.usersOf(replies[0])
	if slices.ContainsFunc(replies, func(r client.Reply) bool { return !want.equal(a.usersOf(r)) }) {
		f.addGap(gapUsers, "the masters of the source have different users; kvstore gets those of the master with the first slots")
	}
	r, err := to.do("ACL", "LIST")
	if isFatal(err) {
		f.addGap(gapUsers, "kvstore does not list its users, and may be more open than the source: %v", err)
	} else if err != nil {
		return f, err
	}
	have, moving := usersOf(r), users{}
	for _, name := range userNames(want, have) {
		switch rules := a.from.selection.confine(want[name]); {
		case to.owns(name) && have[name] == nil:
		case to.owns(name):
			f.compareUser(name, have[name], want[name])
		case a.isForeign(name, have):
			if rules != nil && !slices.Equal(rules, have[name]) {
				f.addGap(gapOfUser(name), "kvstore already has a user %q with other rules, and keeps it", name)
			}
		case rules != nil:
			moving[name] = rules
		case !a.copied[name]:
			f.compareUser(name, have[name], nil)
		}
	}
	if !copies {
		a.forecast(&f, moving)
		return f, nil
	}
	if err = a.copy(&f, to, moving, have); err == nil {
		a.seen = want
	}
	return f, err
}

// userNames returns the names that either side has, in order.
func userNames(one, other users) []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.AppendSeq(slices.Collect(maps.Keys(one)), maps.Keys(other)))))
}

// forecast finds the users whose rules the target will refuse.
func (a *access) forecast(f *findings, moving users) {
	for _, name := range slices.Sorted(maps.Keys(moving)) {
		if err := a.check(name, moving[name]); err != nil {
			f.addGap(gapOfUser(name), "the user %q cannot be copied: %v", name, err)
		}
	}
}

// copy sets users. It deletes its earlier copy of a user that is gone, or whose new rules the target refuses.
func (a *access) copy(f *findings, to *session, moving, have users) (err error) {
	before, stale := maps.Clone(a.copied), maps.Clone(a.copied)
	defer func() {
		if a.file != "" && !maps.Equal(before, a.copied) {
			err = cmp.Or(err, onDisk(writeJSON(a.file, a.copied, true)))
		}
	}()
	for _, name := range slices.Sorted(maps.Keys(moving)) {
		var err error
		if !slices.Equal(moving[name], have[name]) {
			_, err = to.do(append([]string{"ACL", "SETUSER", name, "reset"}, moving[name]...)...)
		}
		if isReply(err) && !passes(err) {
			f.addGap(gapOfUser(name), "the user %q is not copied: %v", name, err)
			continue
		}
		if a.copied[name] = true; err != nil { // the change may have taken effect
			return err
		}
		delete(stale, name)
	}
	for name := range stale {
		if to.owns(name) {
			continue
		}
		switch _, err := to.do("ACL", "DELUSER", name); {
		case isFatal(err):
			f.addGap(gapOfUser(name), "the user %q keeps its old rights in kvstore: %v", name, err)
		case err != nil:
			return err
		default:
			delete(a.copied, name)
			fmt.Fprintf(a.out, "the user %q is deleted in kvstore\n", name)
		}
	}
	return nil
}
