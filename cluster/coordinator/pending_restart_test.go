package coordinator

import "testing"

func TestAnswerToAnEarlierProcessFindsNoRequest(t *testing.T) {
	var before, after pending
	for range 10 {
		old, _ := before.Add(new(parked), 0)
		if id, _ := after.Add(new(parked), 0); after.Find(id) == nil || after.Find(old) != nil {
			t.Fatalf("the ids are %#x and %#x", old, id)
		}
	}
}
