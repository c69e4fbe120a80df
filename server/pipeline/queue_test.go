package pipeline

import "testing"

// TestParkedRepliesCount checks that replies that wait for an earlier one count as unread output.
func TestParkedRepliesCount(t *testing.T) {
	p := Queue{passes: noPasses{}}
	first := p.push(entry{})
	p.push(entry{done: true, reply: &buffer{b: make([]byte, 100)}})
	second := p.push(entry{command: newCall()})
	if p.HeldBytes != 100 {
		t.Errorf("%d bytes held", p.HeldBytes)
	}
	p.at(second).command.(*call).Out = make([]byte, 1000)
	p.markDone(second)
	if p.HeldBytes != 1100 {
		t.Errorf("%d bytes held", p.HeldBytes)
	}
	p.markDone(first)
	for range 3 {
		if _, ok := p.pop(); !ok {
			t.Fatal("pop found no finished entry")
		}
	}
	if p.HeldBytes != 0 {
		t.Errorf("%d bytes held at the end", p.HeldBytes)
	}
}

type noPasses struct{}

func (noPasses) End(*Pass) {}
