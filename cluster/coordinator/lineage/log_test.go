package lineage

import (
	"bytes"
	"testing"

	"kvstore/cluster/ring"
	"kvstore/cluster/vclock"
	"kvstore/cluster/vclock/hlc"
)

func linkAt(t ring.Token, at hlc.Timestamp, reply int) []byte {
	made := vclock.Object{Strict: vclock.Strict{Term: 1, Carried: at}}
	return EndLink(BeginLink(nil, t, new(vclock.Object)), &made, AppendSignature(nil, Name{Time: at - 1}, make([]byte, reply)))
}

func TestLogKeepsTheLatestLinks(t *testing.T) {
	const limit, last = 8 * chunkSize, 10_000
	l := NewLog(limit)
	var want []byte
	for at := hlc.Timestamp(2); at <= last; at++ {
		link := linkAt(ring.Token(at%2), at, 100)
		if at%1000 == 0 {
			link = linkAt(0, at, MaxReply)
		}
		if l.Add(link, at); at%2 == 0 && at > last-1000 {
			want = append(want, link...)
		}
	}
	if got := l.Find(0, last-1000); !bytes.Equal(got, want) {
		t.Errorf("%d bytes of links, want %d", len(got), len(want))
	}
	if all := len(l.Find(0, 0)) + len(l.Find(1, 0)); all > limit || all < limit/2 {
		t.Errorf("the log has %d bytes, with a limit of %d", all, limit)
	}
	if l.Forget(last + 1); l.size != 0 || l.Find(0, 0) != nil {
		t.Errorf("%d bytes are not forgotten", l.size)
	}
}

// No bytes stop a decoder, and a write has run only if the links have its name.
func FuzzJudge(f *testing.F) {
	f.Add(AppendState(nil, &vclock.Object{Strict: vclock.Strict{Term: 1, Carried: 5}}, 0, true), linkAt(1, 5, 3))
	f.Fuzz(func(t *testing.T, state, links []byte) {
		s, _ := ReadState(state)
		for _, name := range []Name{{Time: 4}, ReadAttempt(links).Name} {
			if Judge(&s, links, []Name{name})[0].Outcome == Ran && !bytes.Contains(links, stamp(name).append(nil)) {
				t.Errorf("%v has run", name)
			}
		}
	})
}
