package configured

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"

	"kvstore/cluster"
	"kvstore/cluster/node/settings"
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
)

// Options configure a Keeper. All fields are required.
type Options struct {
	Node *cluster.Node
	// Config is the configuration of the start, and Live the present one.
	Config *config.Config
	Live   *config.Live
	Users  *acl.Users
	// Passwords returns the present passwords of Live.
	Passwords func() []string
	Logger    zerolog.Logger
}

// isFinal reports whether all members follow the rule of this package.
func (o *Options) isFinal() bool { return o.Node.AllSpeak(settings.EditsProtocol) }

func (o *Options) coversCluster() bool { return o.Config.Server.Scope == "cluster" && o.isFinal() }

// Keeper applies the rule for one node.
type Keeper struct {
	o           Options
	stop        func()
	lacksUsers  atomic.Bool
	differences atomic.Pointer[[]string]

	mu      sync.Mutex      // guards the rest; it is held while the cluster changes
	entries []entry         // the password precedes the users, of which default may replace it
	memory  settings.Memory // the values that the rule has dealt with
	readAt  time.Time       // of the entries
	listed  [2]uint64       // the digests of the registries for which differences holds
}

// Start begins to reconcile the configuration, which has these users. It waits a moment for that.
func Start(o Options, users []config.User) *Keeper {
	k := &Keeper{o: o, memory: o.Node.Settings().Memory(), readAt: time.Now()}
	k.entries = slices.Concat(k.o.settingEntries(), []entry{k.o.passwordEntryBeside(users)}, k.o.userEntries(users))
	k.differences.Store(new([]string))
	k.lacksUsers.Store(slices.ContainsFunc(k.entries, func(e entry) bool {
		isOfUsers := isUser(e.name) || e.value == passwordByUser
		return isOfUsers && k.verdictOn(e) == replace && !e.stored.isInForce()
	}))
	ctx, cancel := context.WithCancel(context.Background())
	reconciled, ended := make(chan struct{}), make(chan struct{})
	k.stop = func() {
		cancel()
		<-ended
	}
	go func() {
		defer close(ended)
		k.reconcileFirst(ctx)
		close(reconciled)
		k.run(ctx)
	}()
	select {
	case <-reconciled:
	case <-time.After(startWithin):
	}
	return k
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
	adopted, edits := k.o.userEntries(users), map[string]string{}
	for _, e := range adopted {
		k.memory.Values[e.name], edits[e.name] = e.value, e.value
	}
	k.entries = append(slices.DeleteFunc(k.entries, func(e entry) bool { return isUser(e.name) }), adopted...)
	k.noteEdits(edits)
	k.remember()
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
		if k.rereadPassword() {
			k.reconcileFirst(ctx)
		}
		k.finishAgreed(ctx)
		k.listDifferences()
		select {
		case <-review.C:
		case <-ctx.Done():
		}
	}
}

// rereadPassword reports whether SIGHUP has read other passwords from the configured file. That is an edit too.
func (k *Keeper) rereadPassword() bool {
	if file := k.o.Config.Server.RequirepassFile; file == "" || k.o.Live.Config().Server.RequirepassFile != file {
		return false
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	i := slices.IndexFunc(k.entries, func(e entry) bool { return e.name == passwordName })
	if k.entries[i].value == string(acl.HashesOf(k.o.Passwords())) {
		return false
	}
	k.entries[i] = k.o.passwordEntry()
	return true
}

// reconcile carries out the verdict on each entry. It needs a majority unless all verdicts are keep.
func (k *Keeper) reconcile(ctx context.Context) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	if slices.ContainsFunc(k.entries, func(e entry) bool { return k.verdictOn(e) != keep }) {
		if err := k.o.Node.Users().Refresh(); err != nil {
			return err
		}
		if err := k.o.Node.Settings().Refresh(); err != nil {
			return err
		}
	}
	edits := map[string]string{}
	defer k.noteEdits(edits)
	for _, e := range k.entries {
		v := k.verdictOn(e)
		if err := k.carryOut(ctx, e, v); err != nil {
			return err
		}
		if v != keep {
			edits[e.name] = e.value
		}
		k.memory.Values[e.name] = e.value
	}
	k.remember()
	return nil
}

// verdictOn goes by this node's copies of the registries. The caller holds mu.
func (k *Keeper) verdictOn(e entry) verdict {
	former, isRemembered := k.memory.Values[e.name]
	isNewUser := isUser(e.name) && !isRemembered && !k.memory.Since.IsZero()
	return decide(facts{
		isUser: isUser(e.name), isEdited: isRemembered && former != e.value || isNewUser,
		isKnownEdit: k.o.Node.Settings().IsLastEdit(e.name, e.value), isForAll: e.stored.isForAll(),
		startedAt: k.memory.Since, editedAt: e.edited, storedAt: e.stored.changedAt(),
	})
}

func (k *Keeper) carryOut(ctx context.Context, e entry, v verdict) (err error) {
	switch v {
	case replace:
		if err = e.stored.replace(ctx, k.memory.Values[e.name]); err == nil {
			k.o.Logger.Info().Str("entry", e.title).Str("source", e.place).Msg("the configuration has a new value, which holds at all nodes")
		}
	case overrule:
		if err = e.stored.overrule(ctx); err == nil && !e.stored.isInForce() && !e.stored.awaitsMembers() {
			k.o.Logger.Warn().Str("entry", e.title).Str("source", e.place).Msg("the configuration has changed, but the cluster has a newer value")
		}
	}
	return err
}

func (k *Keeper) noteEdits(edits map[string]string) {
	if k.o.isFinal() {
		k.o.Node.Settings().NoteEdits(edits)
	}
}

// remember saves the memory. It forgets the users that have left the configuration, so their return is an edit.
// The caller holds mu.
func (k *Keeper) remember() {
	gone := maps.Clone(k.memory.Values)
	for _, e := range k.entries {
		delete(gone, e.name)
	}
	for name := range gone {
		delete(k.memory.Values, name)
		k.o.Node.Settings().ForgetEdit(name)
	}
	k.listed = [2]uint64{}
	if saved := k.o.Node.Settings().Memory(); saved.Since.IsZero() || !maps.Equal(saved.Values, k.memory.Values) {
		k.memory.Since = k.readAt
		k.o.Node.Settings().Remember(k.memory)
	}
}

// finishAgreed finishes the changes whose value all members have configured. Its next call repeats one that fails.
func (k *Keeper) finishAgreed(ctx context.Context) {
	k.mu.Lock()
	waiting := slices.DeleteFunc(slices.Clone(k.entries), func(e entry) bool { return !e.stored.awaitsMembers() })
	k.mu.Unlock()
	for _, e := range waiting {
		if k.o.isFinal() && k.o.Node.AllConfigure(ctx, e.name, e.value) && e.stored.finish(ctx) == nil {
			k.o.Logger.Info().Str("entry", e.title).Msg("all nodes have configured the value that is in force")
		}
	}
}
