package command

import (
	"bytes"
	"testing"

	"kvstore/cluster/vclock"
)

// onBothSides runs scripts at one node, then at two that cannot reach each other, and then on their merge.
// The writes of the second side are the later ones.
func onBothSides(t *testing.T, before, first, second, after string) {
	t.Helper()
	a, b := newFakeClient(t), newFakeClient(t)
	a.script(before)
	for k, o := range a.node.objects {
		b.node.objects[k] = o.Clone()
	}
	a.script(first)
	b.node.now, b.node.clock, b.node.id = a.node.now, a.node.clock, a.node.id+1
	b.script(second)
	for k, o := range b.node.objects {
		var one, other vclock.Object
		vclock.Merge(&one, o, a.node.objects[k])
		if vclock.Merge(&other, a.node.objects[k], o); !bytes.Equal(one.Append(nil), other.Append(nil)) {
			t.Errorf("the merge of %v depends on its order", k)
		}
		b.node.objects[k] = one.Clone()
	}
	b.script(after)
}

func TestDeadlinesOfFieldsOnBothSides(t *testing.T) {
	const before, expire = "HSET h a 1 => :1", "HPEXPIRE h 100 FIELDS 1 a => *1 :1"
	onBothSides(t, before, expire, "HSET h b 2 => :1", "@ 100\nHGETALL h => *2 $1 b $1 2")
	onBothSides(t, before, expire, "HSET h a 2 => :0", "@ 100\nHGET h a => $1 2")
	onBothSides(t, before, "HSET h a 2 => :0", expire, "HGET h a => $1 1\n@ 100\nEXISTS h => :0")
	onBothSides(t, before, expire, "HDEL h a => :1", "HPTTL h FIELDS 1 a => *1 :100")
	onBothSides(t, "HINCRBY h a 1 => :1", "HINCRBY h a 4 => :5", expire, "HGET h a => $1 5\nHPTTL h FIELDS 1 a => *1 :100")
	// The removal of an expired field spares the other side's extension.
	onBothSides(t, "HSET h a 1 b 2 => :2\n"+expire, "HPERSIST h FIELDS 1 a => *1 :1", "@ 100\nHSET h b 3 => :0", "HMGET h a b => *2 $1 1 $1 3")
}
