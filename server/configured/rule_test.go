package configured

import (
	"os"
	"path/filepath"
	"testing"
	"time"
)

func TestNewestChangeWins(t *testing.T) {
	at := func(second int) time.Time { return time.Unix(1e9+int64(second), 0) }
	for name, c := range map[string]struct {
		facts
		want verdict
	}{
		"a user that the cluster has never had":   {facts{isUser: true, isKnownEdit: true}, replace},
		"an unchanged user, changed or deleted":   {facts{isUser: true, isForAll: true, storedAt: at(10)}, keep},
		"a file that was only touched":            {facts{startedAt: at(0), storedAt: at(10), editedAt: at(20)}, keep},
		"a new node, and nothing stored":          {facts{isForAll: true}, keep},
		"an edit for this node":                   {facts{isEdited: true}, keepOwn},
		"an edit for all nodes":                   {facts{isEdited: true, isForAll: true}, replace},
		"the same, after it was one node's own":   {facts{isEdited: true, isForAll: true, isKnownEdit: true}, replace},
		"another flag":                            {facts{isEdited: true, startedAt: at(0), storedAt: at(10)}, replace},
		"an edit that another node has brought":   {facts{isEdited: true, isKnownEdit: true, storedAt: at(10), editedAt: at(20)}, overrule},
		"an edit after a command":                 {facts{isEdited: true, startedAt: at(0), storedAt: at(10), editedAt: at(20)}, replace},
		"an edit before a command":                {facts{isEdited: true, startedAt: at(0), editedAt: at(10), storedAt: at(20)}, overrule},
		"an edit at the time of a command":        {facts{isEdited: true, startedAt: at(0), editedAt: at(19), storedAt: at(20)}, replace},
		"an edit of a file whose time is a dummy": {facts{isEdited: true, editedAt: time.Unix(1, 0), startedAt: at(0), storedAt: at(20)}, replace},
	} {
		if got := decide(c.facts); got != c.want {
			t.Errorf("%s: verdict %d, want %d", name, got, c.want)
		}
	}
}

func TestSourceOfAnOrigin(t *testing.T) {
	file, edited := filepath.Join(t.TempDir(), "a:1.toml"), time.Unix(1e9, 0)
	if err := os.WriteFile(file, nil, 0o600); err != nil || os.Chtimes(file, edited, edited) != nil {
		t.Fatal("cannot write the file", err)
	}
	for origin, want := range map[string]source{"default": {}, "--cache.policy": {place: "--cache.policy"}, "gone:3": {place: "gone"}, file + ":12": {file, edited}} {
		if got := sourceOf(origin); got.place != want.place || !got.edited.Equal(want.edited) {
			t.Errorf("%s: %v, want %v", origin, got, want)
		}
	}
}
