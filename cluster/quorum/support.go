package quorum

import (
	"sync/atomic"
	"time"

	"kvstore/cluster/liveness"
)

// support is what this node grants a peer; see package liveness. All times are this node's Uptime.
type support struct {
	longUntil   atomic.Int64
	withdrawnAt atomic.Int64  // when the peer was last found degraded; 0 for never
	doubt       atomic.Uint32 // by how much Judged is below liveness.Heard
}

// NoteLoaded says that the peer waits for a processor, or that its link is slow. A degraded peer earns no patience by that.
func (p *Peer) NoteLoaded(now time.Duration) {
	if !p.IsOutlier() {
		p.support.longUntil.Store(int64(now + 2*liveness.SupportFor))
	}
}

// LostAfter returns the silence after which the peer is lost.
func (p *Peer) LostAfter(now time.Duration) time.Duration {
	if int64(now) < p.support.longUntil.Load() {
		return liveness.LongLostAfter
	}
	return liveness.LostAfter
}

// SupportAt returns what this node states in an answer to the peer's ping.
func (p *Peer) SupportAt(now time.Duration) liveness.Support {
	switch since, ok := p.SinceWithdrawal(now); {
	case ok && since < liveness.LongLostAfter:
		return liveness.Withdrawn
	case int64(now+liveness.SupportFor) <= p.support.longUntil.Load():
		return liveness.Long
	}
	return liveness.Short
}

// Withdraw ends the support for a peer that is found degraded, for the longest lease.
func (p *Peer) Withdraw(now time.Duration) { p.support.withdrawnAt.Store(int64(max(now, 1))) }

// SinceWithdrawal returns the time since the last call of Withdraw, if there was one.
func (p *Peer) SinceWithdrawal(now time.Duration) (since time.Duration, ok bool) {
	at := time.Duration(p.support.withdrawnAt.Load())
	return now - at, at != 0
}

// Unsupported returns for how long the lease of a request has had no support since it was sent. That counts like a
// silence.
func (p *Peer) Unsupported(sent, now time.Duration) time.Duration {
	from := time.Duration(p.support.withdrawnAt.Load())
	if from == 0 {
		return 0
	}
	return max(min(now, from+liveness.LongLostAfter)-max(sent, from), 0)
}

// Judged returns the contact that NoteJudged has set last. It reads no clock.
func (p *Peer) Judged() liveness.Contact {
	return liveness.Heard - liveness.Contact(p.support.doubt.Load())
}

// NoteJudged sets what Judged returns, and returns the value before. c is at most liveness.Heard.
func (p *Peer) NoteJudged(c liveness.Contact) (before liveness.Contact) {
	return liveness.Heard - liveness.Contact(p.support.doubt.Swap(uint32(liveness.Heard-c)))
}
