package configured

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"

	"kvstore/cluster/node/registry"
	"kvstore/cluster/node/settings"
	"kvstore/cluster/ring"
	"kvstore/config"
	"kvstore/server/acl"
	"kvstore/storage/tick"
)

const (
	// startWithin is how long a start waits for its edits, so that its first clients meet them if there is a majority.
	startWithin = time.Second
	// retryEvery is the time between attempts to reach a majority.
	retryEvery = 100 * time.Millisecond
	// warnEvery counts the failed attempts between two warnings.
	warnEvery = 100
	// reviewEvery is the time between two looks at the other members, and at the passwords of a file.
	reviewEvery = time.Second
	// absentFor is how long a member must be away before a former password ends without it. A node that has just
	// started needs less to meet all members that run.
	absentFor = 5 * time.Second
)

// Members tells what the members of the cluster have configured.
type Members interface {
	Ring() *ring.Ring
	Configures(ctx context.Context, name, value string) settings.Agreement
	PollConfigurations(ctx context.Context) settings.Poll
}

// Options configure a Keeper. All fields are required.
type Options struct {
	Members  Members
	Registry *registry.Registry // of the users
	Settings *settings.Store
	// Config is the configuration of the start, and Live the present one.
	Config *config.Config
	Live   *config.Live
	Users  *acl.Users
	// Passwords returns the present passwords of Live.
	Passwords func() []string
	Logger    zerolog.Logger
}

func (o *Options) coversCluster() bool { return o.Config.Server.Scope == "cluster" }

// Keeper applies the rule for one node.
type Keeper struct {
	o           Options
	stop        func()
	lacksUsers  atomic.Bool
	differences atomic.Pointer[[]string]

	livingAgreedAt time.Time // since when all members that run have this password; only run uses it

	mu        sync.Mutex        // guards the rest; it is held while the cluster changes
	entries   []entry           // the password precedes the users, of which default may replace it
	memory    settings.Memory   // the values that the rule has dealt with
	values    map[string]string // of the entries, by name
	undecided map[string]bool   // names of entries, and of users that the configuration has dropped
	voters    []ring.NodeID     // of the last round
	readAt    time.Time         // when the users of the configuration were read
	swept     [2]uint64         // the digests of the registries in which deleteDropped has found nothing
	listed    [2]uint64         // the digests of the registries for which differences holds
}

// Start begins to reconcile the configuration, which has these users. It waits a moment for that.
func Start(o Options, users []config.User) *Keeper {
	k := &Keeper{o: o, memory: o.Settings.Memory(), undecided: map[string]bool{}, readAt: time.Now()}
	k.entries = slices.Concat(k.o.settingEntries(), []entry{k.o.passwordEntryBeside(users)}, k.o.userEntries(users))
	k.differences.Store(new([]string))
	k.o.Users.AcceptAlso(k.o.offered)
	k.reopen()
	var unedited []string
	for _, e := range k.entries {
		if !k.isEdited(e) {
			unedited = append(unedited, e.name)
		}
	}
	k.remember(unedited)
	k.lacksUsers.Store(slices.ContainsFunc(k.entries, k.holdsUpClients))
	isUrgent := len(unedited) < len(k.entries) || k.LacksUsers()
	ctx, cancel := context.WithCancel(context.Background())
	reconciled, ended := make(chan struct{}), make(chan struct{})
	k.stop = func() {
		cancel()
		<-ended
	}
	go func() {
		defer close(ended)
		if isUrgent {
			k.reconcileFirst(ctx)
		}
		close(reconciled)
		k.run(ctx)
	}()
	select {
	case <-reconciled:
	case <-time.After(startWithin):
	}
	return k
}

// isEdited reports whether the node remembers another value, or that it had no such user. The caller holds mu.
func (k *Keeper) isEdited(e entry) bool {
	if former, isRemembered := k.memory.Values[e.name]; isRemembered {
		return former != e.value
	}
	return isUser(e.name) && !k.memory.Since.IsZero()
}

// holdsUpClients reports whether an entry may be about to change a user. The caller holds mu.
func (k *Keeper) holdsUpClients(e entry) bool {
	if !isUser(e.name) && e.value != passwordByUser {
		return false
	}
	isNewUser := isUser(e.name) && e.stored.changedAt().IsZero()
	return (isNewUser || k.isEdited(e)) && !e.stored.isInForce()
}

// reopen has the next round decide on all entries. The caller holds mu.
func (k *Keeper) reopen() {
	k.values = map[string]string{}
	for _, e := range k.entries {
		k.values[e.name], k.undecided[e.name] = e.value, true
	}
	for name := range k.memory.Values {
		if isUser(name) {
			k.undecided[name] = true
		}
	}
	k.publish()
}

// editedPrefix precedes the name of an edited entry among the published values. Whichever node first sees the
// majority has to know that an edit has made it.
const editedPrefix = "edited "

// publish lets other nodes count the entries. The caller holds mu.
func (k *Keeper) publish() {
	values := maps.Clone(k.values)
	for _, e := range k.entries {
		if k.isEdited(e) {
			values[editedPrefix+e.name] = ""
		}
	}
	k.o.Settings.Publish(values)
}

// Stop ends the work of the keeper. The next start takes up the edits that are left.
func (k *Keeper) Stop() { k.stop() }

// LacksUsers reports whether configured users wait for a majority. The node must refuse clients meanwhile.
func (k *Keeper) LacksUsers() bool { return k.lacksUsers.Load() }

// Adopt takes the users of the configuration after ACL LOAD or ACL SAVE. They are in force, so they are no edit at
// the next start, and neither is a copy of the file at another node.
func (k *Keeper) Adopt(users []config.User) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.readAt = time.Now()
	adopted, edits := k.o.userEntries(users), map[string]string{}
	for _, e := range adopted {
		k.memory.Values[e.name], edits[e.name] = e.value, e.value
	}
	k.entries = append(slices.DeleteFunc(k.entries, func(e entry) bool { return isUser(e.name) }), adopted...)
	k.o.Settings.NoteEdits(edits)
	k.reopen()
	k.remember(nil)
}

// reconcileFirst repeats reconcile until it succeeds, and then admits clients.
func (k *Keeper) reconcileFirst(ctx context.Context) {
	for attempt := 1; ; attempt++ {
		err := k.reconcile(ctx)
		if err == nil {
			k.lacksUsers.Store(false)
			return
		}
		if attempt%warnEvery == warnEvery/2 && k.LacksUsers() {
			k.o.Logger.Warn().Err(err).Msg("clients are refused until a majority of the members has stored server.users")
		}
		select {
		case <-time.After(retryEvery):
		case <-ctx.Done():
			return
		}
	}
}

func (k *Keeper) run(ctx context.Context) {
	review := tick.New(reviewEvery)
	defer review.Stop()
	for ctx.Err() == nil {
		k.rereadPassword()
		if err := k.reconcile(ctx); err != nil {
			k.o.Logger.Debug().Err(err).Msg("the configuration is not compared with those of the others yet")
		}
		k.deleteDropped(ctx)
		k.finishAgreed(ctx)
		k.listDifferences()
		select {
		case <-review.C:
		case <-ctx.Done():
		}
	}
}

// rereadPassword takes the passwords that SIGHUP has read from the configured file. That is an edit too.
func (k *Keeper) rereadPassword() {
	if file := k.o.Config.Server.RequirepassFile; file == "" || k.o.Live.Config().Server.RequirepassFile != file {
		return
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	i := slices.IndexFunc(k.entries, func(e entry) bool { return e.name == passwordName })
	if k.entries[i].value != string(acl.HashesOf(k.o.Passwords())) {
		k.entries[i] = k.o.passwordEntry()
		k.reopen()
	}
}

// remember saves the present values of some names. It forgets the users among them that have left the configuration,
// so their return is an edit. The caller holds mu.
func (k *Keeper) remember(names []string) {
	for _, name := range names {
		if value, isConfigured := k.values[name]; isConfigured {
			k.memory.Values[name] = value
		} else {
			delete(k.memory.Values, name)
		}
	}
	k.listed = [2]uint64{}
	k.publish()
	if saved := k.o.Settings.Memory(); saved.Since.IsZero() || !maps.Equal(saved.Values, k.memory.Values) {
		k.memory.Since = time.Now()
		k.o.Settings.Remember(k.memory)
	}
}

// finishAgreed finishes the changes whose value all members have configured. Its next call repeats one that fails.
func (k *Keeper) finishAgreed(ctx context.Context) {
	k.mu.Lock()
	waiting := slices.DeleteFunc(slices.Clone(k.entries), func(e entry) bool { return !e.stored.awaitsMembers() })
	k.mu.Unlock()
	for _, e := range waiting {
		if k.isAgreed(ctx, e) && e.stored.finish(ctx) == nil {
			k.livingAgreedAt = time.Time{}
			k.o.Logger.Info().Str("entry", e.title).Msg("all nodes have configured the value that is in force")
		}
	}
}

// isAgreed reports whether all members have configured the value of an entry. A dead member does not keep a former
// password valid.
func (k *Keeper) isAgreed(ctx context.Context, e entry) bool {
	agreement := k.o.Members.Configures(ctx, e.name, e.value)
	if e.name != passwordName {
		return agreement == settings.All
	}
	if agreement != settings.Living {
		k.livingAgreedAt = time.Time{}
		return agreement == settings.All
	}
	if k.livingAgreedAt.IsZero() {
		k.livingAgreedAt = time.Now()
	}
	return time.Since(k.livingAgreedAt) >= absentFor
}
