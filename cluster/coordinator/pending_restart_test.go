package coordinator

import "testing"

func TestAnswerToAnEarlierProcessFindsNoRequest(t *testing.T) {
	var before, after pending
	for range 10 {
		old, _ := before.add(new(forwardOp), 0)
		if id, _ := after.add(new(forwardOp), 0); after.find(id) == nil || after.find(old) != nil {
			t.Fatalf("the ids are %#x and %#x", old, id)
		}
	}
}
