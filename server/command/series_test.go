package command

import (
	"bytes"
	"slices"
	"testing"

	"kvstore/cluster/op"
	"kvstore/server/acl"
)

// seriesTx is a fakeTx that counts its rounds.
type seriesTx struct {
	fakeTx
	rounds    int
	isAborted bool
	previews  Previews
	versions  []uint64 // of the previews of its steps
}

func (x *seriesTx) Do(steps []op.Step) error {
	x.rounds += min(len(steps), 1)
	for i := range steps {
		x.versions = append(x.versions, steps[i].Preview.Version)
	}
	return x.fakeTx.Do(steps)
}

func (x *seriesTx) Abort() { x.isAborted = true }

// runAsSeries returns the replies of some calls.
func runAsSeries(f *family, x *seriesTx, calls ...string) (replies []string) {
	var s Series
	for _, call := range calls {
		s.Add(0, bytes.Fields([]byte(call)))
	}
	x.node, f.session.Account = f.node, acl.Fixed(new(acl.User))
	program := x.previews.AppendTo(s.AppendProgram(nil, AppendHeader(nil, f.session), 0, len(calls)))
	for rest := (&Programs{Env: f.env}).Run(x, op.Levels{}, program, nil); HasRun(rest); {
		var out []byte
		out, rest = CutOutput(rest)
		replies = append(replies, string(SplitOutput(out).Reply))
	}
	return replies
}

func TestPlainCommandsOfASeriesShareARound(t *testing.T) {
	x := new(seriesTx)
	got := runAsSeries(newFamily(t, 1), x, "set a 1", "lpush a x", "mget a b", "publish c m", "incr a", "del a b")
	want := []string{"+OK\r\n", "-WRONGTYPE Operation against a key holding the wrong kind of value\r\n", "*2\r\n$1\r\n1\r\n$-1\r\n", ":0\r\n", ":2\r\n", ":1\r\n"}
	if !slices.Equal(got, want) || x.rounds != 2 {
		t.Errorf("%q in %d rounds", got, x.rounds)
	}
}

func TestEachReadOfASeriesGetsItsOwnPreview(t *testing.T) {
	x := new(seriesTx)
	for version := range uint64(5) {
		x.previews = x.previews.Add(op.Preview{Version: 1 + version})
	}
	runAsSeries(newFamily(t, 1), x, "set a 1", "publish c m", "get a", "mget a b", "get b", "get a")
	if want := []uint64{0, 3, 0, 0, 5, 0}; !slices.Equal(x.versions, want) {
		t.Errorf("the steps have the versions %v, want %v", x.versions, want)
	}
}

func TestHashesOfProtocol14AreNoPreviews(t *testing.T) {
	program, hashes := make([][]byte, seriesArgs), bytes.Repeat([]byte{1}, 16)
	if previewsIn(append(program, hashes)) != nil || len(Previews(hashes).AppendTo(program)[seriesArgs]) > 0 {
		t.Error("a release takes the previews of the other for its own")
	}
}
