package rpc

import "kvstore/cluster/rpc/wire"

// One loop reads a peer's connection, which would leave a replica no more busy loops than it has peers. So
// that loop sorts a long packet into strands, and other loops take some of them. Each strand keeps its order. A message
// without a strand waits for all before it, and so does the next packet.

// Sharer is implemented by Loops that can share work.
type Sharer interface {
	// Len returns the number of loops.
	Len() int
	// Share calls fn for each number below n, here or on other loops, and returns after all calls.
	Share(n int, fn func(i int))
}

// Sorter is implemented by a Handler that needs no order among all messages of a peer.
type Sorter interface {
	// Strand returns a number that is equal for messages which have to keep their order. It returns false for a
	// message that has to keep its place among all others, and for those of this package.
	Strand(m *wire.Message) (strand uint64, ok bool)
}

// minStrand is the size of about sixteen small writes. They take longer than waking a loop does.
const minStrand = 2 << 10

// strands is the memory in which a connection sorts its packets.
type strands struct {
	all     []strand
	size    int // of the messages in them
	next    wire.Message
	receive func(i int)
}

type strand struct {
	messages []byte
	batch    batch
}

// strandsFor returns how many strands a packet of a connection is worth.
func (t *Transport) strandsFor(in *inbound, messages []byte) int {
	if in.loop == nil || t.sharer == nil || t.sorter == nil {
		return 1
	}
	return min(t.sharer.Len(), len(messages)/minStrand)
}

// receiveInStrands is receiveMessages for a long packet.
func (t *Transport) receiveInStrands(in *inbound, messages []byte, count int) (n int, err error) {
	l := &in.strands
	if l.all == nil {
		l.all = make([]strand, t.sharer.Len())
		l.receive = func(i int) { t.receiveStrand(in, &l.all[i]) }
	}
	defer t.emptyStrands(l, count)
	for len(messages) > 0 {
		size, err := l.next.Decode(messages)
		if err != nil {
			return n, err
		}
		got := 1
		if number, ok := t.sorter.Strand(&l.next); ok {
			into := &l.all[number%uint64(count)]
			into.messages, l.size = append(into.messages, messages[:size]...), l.size+size
		} else {
			t.emptyStrands(l, count)
			if got, err = t.receive(in, &l.next, nil); err != nil {
				return n, err
			}
		}
		n, messages = n+got, messages[size:]
	}
	return n, nil
}

// emptyStrands passes the messages in the first strands to the handler.
func (t *Transport) emptyStrands(l *strands, count int) {
	if l.size >= 2*minStrand {
		t.sharer.Share(count, l.receive)
	} else if l.size > 0 {
		for i := range count {
			l.receive(i)
		}
	}
	l.size = 0
}

func (t *Transport) receiveStrand(in *inbound, l *strand) {
	_, _ = t.receiveMessages(in, &l.batch, l.messages, nil) // they have decoded once, and are for the handler
	if l.messages = l.messages[:0]; cap(l.messages) > keepStrand {
		*l = strand{}
	}
}

// keepStrand is the largest buffer that an empty strand keeps.
const keepStrand = 64 << 10
