package transition

import (
	"errors"
	"testing"

	"kvstore/cluster/ring"
	"kvstore/tests/pinned"
)

func TestPinned0100Steps(t *testing.T) {
	p, c := pinned.Open(t), newFakeCluster(t, dynamo, redis)
	r := &ring.Ring{Epoch: 300}
	p.Check("survey", request(stepSurvey, r, 0))
	p.Check("drain", request(stepDrain, r, 0))
	p.Check("compare", request(stepCompare, r, 258))
	c.failures["CheckStrict n1"] = errors.New("one objection\nand another")
	answer, err := c.keepers[0].Serve(t.Context(), 2, request(stepSurvey, r, 0))
	if err != nil {
		t.Fatal(err)
	}
	p.Check("answer to a survey", answer)
}
