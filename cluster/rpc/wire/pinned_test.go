package wire

import (
	"bytes"
	"fmt"
	"testing"
	"time"

	"kvstore/cluster/liveness"
	"kvstore/tests/pinned"
)

func TestPinnedMessages(t *testing.T) {
	p := pinned.Open(t)
	for kind := Hello; kind <= Collect; kind++ {
		for _, flags := range []Flags{0, Fallback, Relay} {
			if flags == Relay && kind != Replicate && kind != ReplicateMany && kind != ReplicateAck {
				continue // the release does not send that
			}
			m := Message{
				Kind: kind, Flags: flags, Status: Stale, DB: 2, Mode: 1, Proto: 3, Method: 4, R: -2, W: 5, ID: 300, Now: 0x018bcfe568000007,
				Epoch: 6, Timeout: time.Second, Token: 0x1faa075bd233109c, Digest: 0x1122334455667788, Origin: 7, Target: 8,
				Key: []byte("key"), Object: []byte("object"), Op: []byte("op"), Args: [][]byte{[]byte("a"), nil}, Body: []byte("body"), Relay: []byte("relay"),
			}
			var b Builder
			b.Add(&m)
			p.Check(fmt.Sprintf("%v with flags %d", kind, flags), b.Seal())
		}
	}
	p.Check("statuses", fmt.Appendf(nil, "%d", []Status{
		OK, Same, Absent, Stale, Expired, WrongEpoch, NotReplica, Full, Overloaded, Failed, Refused, Timeout, NoQuorum, Differs, Running, Superseded,
	}))
	p.Check("flags", fmt.Appendf(nil, "%d", []Flags{DigestOnly, Known, Unvouched, Abstains, Repair, NoAck, Covering, Later, Fallback, Refuses, Relay}))
}

func TestPinned020Messages(t *testing.T) {
	p := pinned.Open(t)
	for _, kind := range []Kind{Write, Branch} {
		p.Check(fmt.Sprint("timed ", kind), Append(nil, &Message{
			Kind: kind, Flags: Timed, Method: 4, ID: 300, Timeout: time.Second, Sent: time.Hour,
			Key: []byte("key"), Op: []byte("op"), Args: [][]byte{[]byte("a")}, Body: []byte("body"),
		}))
	}
	p.Check("refusal", Append(nil, &Message{Kind: WriteReply, Flags: Refuses, Status: Failed, ID: 300}))
	p.Check("several replies", Append(nil, &Message{Kind: WriteReply, ID: Several, Body: []byte("list")}))
}

func TestPinned030Messages(t *testing.T) {
	p := pinned.Open(t)
	for _, kind := range []Kind{Write, Replicate, ReplicateMany} {
		p.Check(fmt.Sprint(kind, " with a lineage"), Append(nil, &Message{
			Kind: kind, ID: 300, Key: []byte("key"), Op: []byte("op"), Object: []byte("object"), Lineage: []byte("lineage"),
		}))
	}
	p.Check("status and flags", []byte{byte(Lost), byte(PingBack), byte(Leased), byte(Pending)})
}

func TestPinned040Messages(t *testing.T) {
	p := pinned.Open(t)
	p.Check("ping for a report", Append(nil, &Message{Kind: Ping, Flags: Reports, ID: 300}))
	p.Check("pong with a report", Append(nil, &Message{Kind: Pong, Flags: Reports, ID: 300, Body: []byte("report")}))
	const follows, awaitsBacklog, everything = 1 << 1, 1 << 1, 2 // only old releases send these
	p.Check("moving backlog", Append(nil, &Message{Kind: WriteReply, Flags: follows, Status: Running, ID: everything}))
	p.Check("flags", []byte{awaitsBacklog})
}

// The bytes of a compressed packet depend on the version of the compressor, so it is only read.
func TestPinned040Compression(t *testing.T) {
	var b Builder
	b.Add(&Message{Kind: Replicate, Key: []byte("key"), Object: bytes.Repeat([]byte("object"), 500)})
	plain := b.Seal()
	packet := pinned.File(t, "compressed.packet", func() []byte { return AppendCompressed(nil, plain) })
	r := NewReader(bytes.NewReader(packet), len(plain), len(plain))
	if err := r.Fill(); err != nil {
		t.Fatal(err)
	}
	if messages, err := r.Next(); len(packet) >= len(plain) || !bytes.Equal(messages, plain[PacketHeader:]) {
		t.Errorf("a packet of %d bytes is read as %.100q, %v", len(packet), messages, err)
	}
}

func TestPinned050Messages(t *testing.T) {
	p := pinned.Open(t)
	p.Check("shared branch", Append(nil, &Message{Kind: Branch, Flags: Shared, ID: 300, Body: []byte("body")}))
	p.Check("delegated write", Append(nil, &Message{Kind: Write, Flags: Delegated, ID: 300, Key: []byte("key"), Op: []byte("op")}))
}

func TestPinned060Messages(t *testing.T) {
	pinned.Open(t).Check("read of an outrun copy", Append(nil, &Message{Kind: Read, Flags: Outrun, ID: 300, Key: []byte("key")}))
}

func TestPinned080Messages(t *testing.T) {
	p := pinned.Open(t)
	p.Check("evaluate", Append(nil, &Message{
		Kind: Evaluate, DB: 2, Mode: 1, Proto: 3, R: -2, W: 5, ID: 300, Epoch: 6, Timeout: time.Second, Token: 0x1faa075bd233109c,
		Key: []byte("key"), Op: []byte("op"), Args: [][]byte{[]byte("a"), nil},
	}))
	p.Check("ridden reply", Append(nil, &Message{Kind: WriteReply, Status: Ridden, ID: 300, Body: []byte("hash")}))
	p.Check("idle write", Append(nil, &Message{Kind: WriteReply, Status: Running, Flags: Idle, ID: 300}))
	p.Check("effects in order", Append(nil, &Message{Kind: ReplicateMany, Flags: InOrder, ID: 300, Body: []byte("body")}))
}

func TestPinned090Messages(t *testing.T) {
	p := pinned.Open(t)
	p.Check("patient write", Append(nil, &Message{
		Kind: Write, Flags: Patient | Timed, DB: 2, Mode: 1, Proto: 3, R: -2, W: 5, ID: 300, Epoch: 6, Timeout: time.Second, Token: 0x1faa075bd233109c,
		Key: []byte("key"), Op: []byte("op"), Args: [][]byte{[]byte("a")}, Sent: time.Minute, Follows: 299,
	}))
	p.Check("patient branch", Append(nil, &Message{Kind: Branch, Flags: Patient, Method: 1, ID: 300, Body: []byte("body")}))
	p.Check("commit with a report", Append(nil, &Message{Kind: Branch, Flags: ReportFlush, Method: 4, ID: 300, Body: []byte("body")}))
	p.Check("effects to flush", Append(nil, &Message{Kind: ReplicateMany, Flags: Flush, ID: 300, Body: []byte("body")}))
	p.Check("flushed", Append(nil, &Message{Kind: ReplicateAck, Status: Flushed, ID: 300}))
	for name, support := range map[string]liveness.Support{"withdrawn": liveness.Withdrawn, "short": liveness.Short, "long": liveness.Long} {
		pong := Message{Kind: Pong, ID: 300}
		pong.SetSupport(support)
		p.Check("support "+name, Append(nil, &pong))
	}
}

// Needs and LogFrom are not sent.
func TestPinned0100Messages(t *testing.T) {
	p := pinned.Open(t)
	p.Check("unflushed object", Append(nil, &Message{Kind: Replicate, Flags: Unflushed, ID: 300, Key: []byte("key"), Object: []byte("object")}))
	p.Check("vouched", Append(nil, &Message{Kind: ReplicateAck, Status: Vouched, ID: 300}))
	p.Check("second answer to a sync", Append(nil, &Message{Kind: SyncReply, Status: Flushed, ID: 300, Needs: 7, LogFrom: 5}))
	p.Check("object with proofs", Append(nil, &Message{Kind: Replicate, ID: 300, Object: []byte("object"), Lineage: []byte("lineage"), Proofs: []byte("proofs")}))
}
