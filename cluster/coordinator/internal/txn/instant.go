package txn

import (
	"cmp"
	"encoding/binary"
	"slices"
	"time"

	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/internal/codec"
	"kvstore/cluster/ring"
	"kvstore/cluster/vclock"
	"kvstore/cluster/vclock/hlc"
)

// Time stands still in a run. Its instant is that of its first step, and all branches see it: for what has expired,
// and for new deadlines. The first steps for another node bring the instant along.

const (
	// trustedSkew is how far a branch follows the clock of the program's node where its own clock disagrees. A lock can
	// end so much earlier, so this is the least that spans the usual difference between synchronized clocks.
	trustedSkew = 2 * time.Millisecond
)

// instant is the time of a run as its program's node tells it. Its bytes are two varints, in microseconds.
type instant struct {
	wall time.Time
	age  time.Duration // at the sending
}

func (i instant) append(dst []byte) []byte {
	return binary.AppendUvarint(binary.AppendUvarint(dst, uint64(i.wall.UnixMicro())), uint64(i.age.Microseconds()))
}

func readInstant(r *codec.Reader) instant {
	return instant{time.UnixMicro(int64(r.Uvarint())), time.Duration(r.Uvarint()) * time.Microsecond}
}

// ageAt returns how long ago the instant was when a clock showed wall, after a message that took up to transit. That
// is the difference of the two clocks, as far as the times of the message allow it.
func (i instant) ageAt(wall time.Time, transit time.Duration) time.Duration {
	return min(max(wall.Sub(i.wall), i.age-trustedSkew), i.age+transit+trustedSkew)
}

// beginTime comes before the first step of a run.
func (d *detached) beginTime() {
	d.local.setTime(cmp.Or(d.expiry.nextTime, time.Now()))
	d.expiry.nextTime = time.Time{}
	d.instant = d.c.node.Options.Clock.Physical(d.local.now)
}

// takeInstant comes before the first steps of a branch at another node.
func (s *served) takeInstant(r *branchRequest) {
	now := time.Now()
	transit := max(s.c.node.Uptime()-time.Duration(r.sending.At), 0)
	s.setTime(now.Add(-readInstant(&r.payload).ageAt(s.c.node.Options.Clock.Physical(now), transit)))
}

// setTime gives the branch the time of its run.
func (b *branch) setTime(now time.Time) {
	b.now, b.timedAt = now, b.c.node.Options.Clock.Last()+1
}

// isSpread reports whether the run has a branch at another node than this one.
func (b *branch) isSpread() bool { return b.txn == nil || len(b.txn.slow.remotes) > 0 }

// checkTime follows the loading of a key under a claim. It returns message.ErrConflict if the key was alive at the time
// of the run, and may have been declared expired since. The run would revive it, or see it expired beside a key that
// is not. The next run is later, and claims the key first, so that only a probe can end it.
func (k *workingCopy) checkTime() error {
	b, o := k.p.b, &k.s.Object
	if b.timedAt == 0 || !b.isSpread() {
		return nil
	}
	shown, deadline := o.Shown()
	isClaimedFirst, since := b.isClaimedFirst(k.key.Token), b.timedAt
	if !isClaimedFirst {
		since = min(since, hlc.FromTime(b.now))
	}
	wasEnded := shown == vclock.TypeNone && o.EndsWithUpkeep() && o.NewestDot().Time >= since
	hasExpired := !vclock.Expired(deadline, b.now.UnixMilli()) && vclock.Expired(deadline, time.Now().UnixMilli())
	if wasEnded || hasExpired && !isClaimedFirst {
		return message.ErrConflict
	}
	return nil
}

// awaitKeys claims keys before the program begins. The tokens are sorted.
func (b *branch) awaitKeys(tokens []ring.Token) error {
	b.claimedFirst = tokens
	return b.claim.Await(tokens, b.timeout())
}

func (b *branch) isClaimedFirst(t ring.Token) bool {
	_, isListed := slices.BinarySearch(b.claimedFirst, t)
	return isListed
}
