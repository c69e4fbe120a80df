package replog_test

import (
	"testing"
	"time"

	"kvstore/cluster/replog"
)

// missKeys gives all machines 1,000 keys, and lets the third one jump over 300 others.
func (c *cluster) missKeys() {
	c.at(0).setMany("earlier", 1000, 10)
	time.Sleep(5 * time.Second) // until nobody remembers those
	c.jump(2)
	c.wholeComparisons.Store(0)
}

func (c *cluster) expectComparison(isWhole bool) {
	c.Helper()
	c.comparesNot.Store(false)
	time.Sleep(5 * time.Second)
	c.expectEqual(1300)
	if whole, records := c.wholeComparisons.Load(), c.comparedRecords.Load(); isWhole != (whole > 0) || isWhole != (records >= 1300) {
		c.Errorf("%d whole comparisons, and %d records", whole, records)
	}
}

func TestReplicaThatHasJumpedFetchesOnlyMissedKeys(t *testing.T) {
	eachPolicy(t, shortTail, func(c *cluster) {
		c.missKeys()
		c.expectComparison(false)
		for i := range c.machines {
			if c.at(i).Progress().KeepsMissed {
				c.Errorf("machine %d still remembers keys", i)
			}
		}
	})
}

func TestFollowerRemembersMissedKeysToo(t *testing.T) {
	eachPolicy(t, shortTail, func(c *cluster) {
		c.missKeys()
		c.machines[0].kill()
		c.machines[0].start()
		c.appoint(1)
		c.expectComparison(false)
	})
}

func TestForgottenKeysCostAWholeComparison(t *testing.T) {
	small := settings{limits: replog.Limits{Tail: 64 << 10, Window: 16 << 10, Missed: 400}}
	runCluster(t, small, func(c *cluster) {
		c.missKeys()
		c.expectComparison(true)
	})
	runCluster(t, shortTail, func(c *cluster) {
		c.missKeys()
		for i := range 2 {
			c.machines[i].kill()
			c.machines[i].start()
		}
		c.appoint(0)
		c.expectComparison(true)
	})
}

func TestDamageAfterAJumpCostsAWholeComparison(t *testing.T) {
	runCluster(t, shortTail, func(c *cluster) {
		c.missKeys()
		c.at(2).OpenHole()
		c.expectComparison(true)
	})
}
