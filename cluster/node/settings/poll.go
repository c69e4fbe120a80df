package settings

import (
	"context"
	"encoding/json"
	"errors"
	"strings"

	"kvstore/cluster/ring"
)

// Poll is what the voters have configured.
type Poll struct {
	Answers []map[string]string // the values of each voter that has answered, by name
	Silent  int                 // the number of the others
}

// Publish sets what ServePublished answers. The caller must not change the map any more.
func (s *Store) Publish(values map[string]string) { s.published.Store(&values) }

// ServePublished is the handler of call.Configuration. Its answer is JSON.
func (s *Store) ServePublished(context.Context, ring.NodeID, []byte) ([]byte, error) {
	values := s.published.Load()
	if values == nil {
		return nil, errors.New("the node is starting")
	}
	return json.Marshal(values)
}

// memoMark precedes the name and the value of a memo: a text that nodes keep from one poll to the next.
const memoMark = "#"

// Memo returns a memo, or "".
func (s *Store) Memo(name string) string { return strings.TrimPrefix(s.Get(memoMark+name), memoMark) }

// Memos returns all memos by name.
func (s *Store) Memos() map[string]string {
	memos := map[string]string{}
	for name, value := range s.Values() {
		if name, isNote := strings.CutPrefix(name, memoMark); isNote {
			memos[name] = strings.TrimPrefix(value, memoMark)
		}
	}
	return memos
}

// ChangeMemos stores memos at all nodes. It fails if another node has given one a third value since a call of Memos.
func (s *Store) ChangeMemos(ctx context.Context, before, after map[string]string) error {
	if len(after) == 0 {
		return nil
	}
	return s.Change(ctx, func(current func(string) string) (map[string]string, error) {
		marked := map[string]string{}
		for name, next := range after {
			switch strings.TrimPrefix(current(memoMark+name), memoMark) {
			case next:
			case before[name]:
				marked[memoMark+name] = memoMark + next
			default:
				return nil, errors.New("another node has compared the configurations meanwhile")
			}
		}
		return marked, nil
	})
}

// Agreement says which members have configured a value.
type Agreement int

// The agreements.
const (
	Some   Agreement = iota // a member that runs has another value, or too few run
	Living                  // all that run, which are a majority of the voters
	All
)
