package lineage

import (
	"testing"

	"kvstore/cluster/op"
	"kvstore/cluster/vclock"
	"kvstore/tests/pinned"
)

func TestPinned030Lineage(t *testing.T) {
	p, name := pinned.Open(t), NewName(0x0102030405060708, 9)
	version := func(term vclock.Term, dot vclock.Dot) *vclock.Object {
		o := &vclock.Object{Context: vclock.Context{Floor: 1, Entries: []vclock.Dot{dot}}, Siblings: []vclock.Sibling{{Dot: dot, Kind: vclock.String}}}
		o.Term = term
		return o
	}
	signatures := AppendSignature(AppendSignature(nil, name, []byte("+OK\r\n")), name, make([]byte, MaxReply+1))
	for mode, term := range map[string]vclock.Term{"sloppy": 0, "strict": 7} {
		base, made := version(term, vclock.Dot{Node: 0xa0, Time: 10}), version(term, vclock.Dot{Node: 0xa1, Time: 11})
		p.Check(mode+" link", EndLink(BeginLink(nil, 5, base), made, signatures))
		p.Check(mode+" state", AppendState(nil, made, 6, term != 0))
	}
	p.Check("first attempt", Attempt{Name: name}.Append(nil))
	p.Check("second attempt", Attempt{Rerun: &op.Rerun{After: 12, Seen: version(0, vclock.Dot{Node: 0xa0, Time: 10}).Context}}.Append(nil))
	p.Check("arguments of an inquiry", InquiryArgs(13)[0])
	p.Check("operations", []byte(Inquire.Name+" "+Sign.Name))
}

func TestPinned060Marker(t *testing.T) { pinned.Open(t).Check("marker", Marker(0x0102030405060708)) }
