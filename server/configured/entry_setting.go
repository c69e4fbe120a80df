package configured

import (
	"context"
	"time"

	"kvstore/config"
)

// storedSetting implements stored.
type storedSetting struct {
	o *Options
	config.Field
	value string
}

func (o *Options) settingEntries() (entries []entry) {
	values := o.Config.Scoped()
	for _, f := range config.Fields() {
		if value, is := values[f.Key]; is {
			entries = append(entries, entry{f.Key, f.Key, value, placeOf(o.Config.Origin(f.Key)), storedSetting{o, f, value}})
		}
	}
	return entries
}

func (s storedSetting) changedAt() time.Time {
	if _, is := s.o.Settings.Value(s.Key); !is {
		return time.Time{}
	}
	return s.o.Settings.ChangedAt(s.Key)
}

// isForAll holds for the settings that govern data. In others, such as log.level, nodes may differ on purpose.
func (s storedSetting) isForAll() bool { return s.Shared && s.o.coversCluster() }

func (s storedSetting) isInForce() bool {
	value, is := s.o.Settings.Value(s.Key)
	return is && value == s.value
}

func (s storedSetting) replace(ctx context.Context, _ string) error {
	return s.o.Settings.Override(ctx, map[string]string{s.Key: s.value})
}

func (storedSetting) overrule(context.Context) error { return nil }

func (s storedSetting) awaitsMembers() bool {
	return s.isInForce() && s.o.Settings.IsOverride(s.Key)
}

// finish keeps a value that is for all nodes, because one may still join with an old file.
func (s storedSetting) finish(ctx context.Context) error {
	if s.isForAll() {
		return s.o.Settings.Agree(ctx, s.Key, s.value)
	}
	return s.o.Settings.Drop(ctx, s.Key, s.value)
}
