package configured

import (
	"context"
	"encoding/json"
	"slices"

	"kvstore/cluster/node/settings"
)

// round applies the rule to the entries that are not decided. It holds the keeper's lock.
type round struct {
	*Keeper
	settings.Poll
	before, after map[string]string // the cluster's memos, and those that change
}

// reconcile runs a round if anything is undecided. That needs a majority.
func (k *Keeper) reconcile(ctx context.Context) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.followVoters(); len(k.undecided) == 0 {
		return nil
	}
	store := k.o.Settings
	if err := k.o.Registry.Refresh(); err != nil {
		return err
	}
	if err := store.Refresh(); err != nil {
		return err
	}
	r := round{Keeper: k, before: store.Memos(), after: map[string]string{}} // before the poll, so that no memo is newer
	r.Poll = k.o.Members.PollConfigurations(ctx)
	decided, err := r.decideAll(ctx)
	if err == nil {
		err = store.ChangeMemos(ctx, r.before, r.after)
	}
	if err != nil {
		return err
	}
	k.remember(decided)
	for _, name := range decided {
		delete(k.undecided, name)
	}
	return nil
}

// followVoters has all entries decided again when the voters change. The caller holds mu.
func (k *Keeper) followVoters() {
	if r := k.o.Members.Ring(); r != nil && !slices.Equal(r.Voters(), k.voters) {
		k.voters = r.Voters()
		k.reopen()
	}
}

// decideAll returns the names of the entries on which no silent voter could change the verdict.
func (r *round) decideAll(ctx context.Context) (decided []string, err error) {
	for _, e := range r.entries {
		if !r.undecided[e.name] {
			continue
		}
		f := r.factsOf(e)
		d := decide(f)
		if err := r.carryOut(ctx, e, f, d.verdict); err != nil {
			return nil, err
		}
		if r.store(e.name, d.next); !d.isOpen {
			decided = append(decided, e.name)
		}
	}
	for name := range r.undecided {
		if _, isConfigured := r.values[name]; !isConfigured && r.decideDropped(name) {
			decided = append(decided, name)
		}
	}
	return decided, nil
}

func (r *round) factsOf(e entry) facts {
	c := r.count(e.name, e.value)
	if isUser(e.name) && c.holders == 0 { // only this node has the user, and it is no voter
		if c.holders, c.agreed = 1, 1; r.isEdited(e) {
			c.editors = 1
		}
	}
	return facts{
		count: c, value: e.value, last: majorityOf(r.before[e.name]), cluster: r.o.Members.Ring().ClusterID,
		isUser: isUser(e.name), isDefault: e.place == "", isEdited: r.isEdited(e),
		isSpent:  r.o.Settings.IsLastEdit(e.name, e.value),
		isStored: !e.stored.changedAt().IsZero(), isForAll: e.stored.isForAll(),
	}
}

func (r *round) count(name, value string) count {
	c := count{voters: len(r.Answers) + r.Silent, silent: r.Silent}
	for _, values := range r.Answers {
		theirs, holds := values[name]
		if !holds {
			continue
		}
		if c.holders++; theirs == value {
			c.agreed++
			if _, isEdited := values[editedPrefix+name]; isEdited {
				c.editors++
			}
		}
	}
	return c
}

func (r *round) carryOut(ctx context.Context, e entry, f facts, v verdict) (err error) {
	former, log := r.memory.Values[e.name], r.o.Logger.With().Str("entry", e.title).Str("source", e.place).Logger()
	if e.name == passwordName {
		r.reviewOffer(e, v)
	}
	switch {
	case e.value == passwordByUser: // this node must not be open until a majority agrees
		if f.isEdited {
			err = e.stored.replace(ctx, former)
		}
	case v == replace:
		if f.last.hasValue() {
			former = f.last.Value
		}
		if err = e.stored.replace(ctx, former); err == nil {
			r.o.Settings.NoteEdits(map[string]string{e.name: e.value})
			log.Info().Msg("the configuration has a new value, which holds at all nodes")
		}
	case v == overrule:
		err = e.stored.overrule(ctx)
	}
	return err
}

// store has the round write a memo.
func (r *round) store(name string, t majority) {
	if text := t.encode(); text != majorityOf(r.before[name]).encode() {
		r.after[name] = text
	}
}

func (t majority) encode() string {
	text, _ := json.Marshal(t) // it has only texts and numbers
	return string(text)
}

func majorityOf(memo string) (t majority) {
	_ = json.Unmarshal([]byte(memo), &t) // without a memo there is no value
	return t
}
